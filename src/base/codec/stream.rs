//! Encoded bytes that are read in pieces, so that they are never in memory as a whole.
//!
//! A single text or byte string is still in memory twice while it is decoded.

use std::borrow::Cow;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::Parts;

/// Size of the first block of [`Loans`], in bytes. Most parts of a snapshot need no further one.
const LOAN_BYTES: usize = 4 << 10;

/// Returns the piece with a number. `None` after a failure.
type Source = Arc<Mutex<dyn FnMut(u32) -> Option<Bytes> + Send>>;

/// The bytes of a versioned value. They can be read several times, but by one reader at a time.
#[derive(Clone, Copy)]
pub enum Encoded<'a> {
    Whole(&'a [u8]),
    Pieces(&'a Reader),
}

impl<'a> Encoded<'a> {
    /// Lets `read` see `len` bytes, which `piece` returns by number. Each pass begins with number 0.
    ///
    /// # Errors
    ///
    /// The first error of `piece`. To `read`, it looks like an early end of the bytes.
    pub fn in_pieces<T, E: Send + 'static>(
        len: u64,
        mut piece: impl FnMut(u32) -> Result<Bytes, E> + Send + 'static,
        read: impl FnOnce(Encoded<'_>) -> T,
    ) -> Result<T, E> {
        let failure = Arc::new(Mutex::new(None));
        let noted = Arc::clone(&failure);
        let source = move |number| {
            let mut failure = noted.lock();
            let found = failure.is_none().then(|| piece(number))?;
            found.map_err(|error| *failure = Some(error)).ok()
        };
        let later = usize::try_from(len).unwrap_or(usize::MAX);
        let source = Arc::new(Mutex::new(source));
        let reader = Reader { source, next: 0, later, buffer: Vec::new(), at: 0 };
        let output = read(Encoded::Pieces(&reader));
        let failure = failure.lock().take();
        failure.map_or(Ok(output), Err)
    }

    /// All bytes, beginning with that of the format.
    pub(crate) fn parts(self) -> Parts<'a> {
        match self {
            Self::Whole(bytes) => Parts::new(bytes),
            Self::Pieces(reader) => {
                let stream = Stream { reader: reader.clone(), block: vec![0; LOAN_BYTES] };
                Parts { stream: Some(Box::new(AssertUnwindSafe(stream))), ..Parts::new(&[]) }
            }
        }
    }

    /// The first byte, if there is one.
    pub fn format(self) -> Option<u8> {
        match self {
            Self::Whole(bytes) => bytes.first().copied(),
            Self::Pieces(reader) => reader.clone().pop(),
        }
    }

    /// All bytes in memory. Empty if a piece is missing.
    pub fn whole(self) -> Cow<'a, [u8]> {
        match self {
            Self::Whole(bytes) => bytes.into(),
            Self::Pieces(reader) => {
                reader.clone().take(reader.len()).map(Vec::from).unwrap_or_default().into()
            }
        }
    }
}

/// The input of [`Parts`] that are read in pieces.
pub(super) struct Stream {
    pub(super) reader: Reader,
    /// The first block of the loans of each part.
    pub(super) block: Vec<u8>,
}

impl std::fmt::Debug for Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Stream").field("len", &self.reader.len()).finish_non_exhaustive()
    }
}

/// A place in the pieces.
#[derive(Clone)]
pub struct Reader {
    source: Source,
    /// The number of the next piece.
    next: u32,
    /// The number of bytes from that piece on.
    later: usize,
    /// The latest pieces. New buffers would leave holes between the allocations of the state.
    buffer: Vec<u8>,
    /// The first unread byte of `buffer`.
    at: usize,
}

impl Reader {
    /// The number of unread bytes.
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.buffer.len() - self.at + self.later
    }

    #[inline]
    pub(super) fn pop(&mut self) -> Option<u8> {
        self.take(1).map(|bytes| bytes[0])
    }

    /// The next `count` bytes, which stay unread.
    #[inline]
    pub(super) fn peek(&mut self, count: usize) -> Option<&[u8]> {
        if count > self.buffer.len() - self.at {
            self.gather(count)?;
        }
        Some(&self.buffer[self.at..self.at + count])
    }

    #[inline]
    pub(super) fn take(&mut self, count: usize) -> Option<&[u8]> {
        self.peek(count)?;
        self.at += count;
        Some(&self.buffer[self.at - count..self.at])
    }

    /// Joins pieces until `buffer` has `count` unread bytes.
    #[cold]
    fn gather(&mut self, count: usize) -> Option<()> {
        // A damaged length must not read all pieces into memory.
        if count > self.len() {
            return None;
        }
        self.buffer.drain(..std::mem::take(&mut self.at));
        while self.buffer.len() < count {
            let piece = (self.source.lock())(self.next).filter(|it| !it.is_empty())?;
            self.later = self.later.checked_sub(piece.len())?;
            self.next += 1;
            self.buffer.extend_from_slice(&piece);
        }
        Some(())
    }
}

/// Memory for the bytes that serde may borrow until a part is decoded, such as those of a UUID.
pub(super) struct Loans<'a> {
    free: &'a mut [u8],
    /// The size of the block that `free` belongs to.
    block_bytes: usize,
    /// The place of the next block.
    next: Option<&'a mut Blocks>,
}

/// A list of blocks. Each has at least twice the size of the one before, so the list stays short.
#[derive(Default)]
pub(super) struct Blocks(Option<Box<(Vec<u8>, Blocks)>>);

impl<'a> Loans<'a> {
    #[inline]
    pub(super) fn new(first: &'a mut [u8], further: &'a mut Blocks) -> Self {
        Self { block_bytes: first.len(), free: first, next: Some(further) }
    }

    /// A copy of `bytes` that outlives their piece.
    pub(super) fn lend(&mut self, bytes: &[u8]) -> Option<&'a [u8]> {
        if bytes.len() > self.free.len() {
            self.block_bytes = bytes.len().max(2 * self.block_bytes);
            let block = Box::new((vec![0; self.block_bytes], Blocks::default()));
            let (block, next) = &mut **self.next.take()?.0.insert(block);
            (self.free, self.next) = (block.as_mut_slice(), Some(next));
        }
        let (loan, free) = std::mem::take(&mut self.free).split_at_mut(bytes.len());
        self.free = free;
        loan.copy_from_slice(bytes);
        Some(loan)
    }
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use uuid::Uuid;

    use super::super::described::Described;
    use super::super::{DecodeError, encode_versioned};
    use super::*;

    /// Decodes `bytes` in pieces of `size`. The piece with the number `broken` cannot be read.
    fn decoded<T: DeserializeOwned>(
        bytes: &[u8],
        size: usize,
        broken: u32,
    ) -> Result<Result<T, DecodeError>, &'static str> {
        let pieces: Vec<_> = bytes.chunks(size).map(Bytes::copy_from_slice).collect();
        let piece = move |number| {
            if number == broken { Err("broken") } else { Ok(pieces[number as usize].clone()) }
        };
        Encoded::in_pieces(bytes.len() as u64, piece, |encoded| {
            assert!(broken != u32::MAX || encoded.whole() == bytes);
            let mut parts = encoded.parts();
            let (_format, value): (u8, T) = parts.take()?;
            parts.end().map(|()| value)
        })
    }

    #[test]
    fn pieces_of_any_size_are_decoded_like_the_whole() {
        type Value = (Vec<Uuid>, String, f32, Described<serde_json::Value>, Described<u8>);
        let ids: Vec<_> = (0..2_000).map(Uuid::from_u128).collect();
        let json = Described(serde_json::json!({ "a": [1] }));
        let bytes = encode_versioned(&(ids, "ä".repeat(5_000), 1.5_f32, json, Described(7_u8)));
        for size in [1, 3, 4, 1_000, bytes.len()] {
            let value: Value = decoded(&bytes, size, u32::MAX).unwrap().unwrap();
            assert_eq!(encode_versioned(&value), bytes, "{size}");
        }
    }

    #[test]
    fn missing_and_further_bytes_are_corrupt_but_a_failed_read_is_not() {
        let bytes = encode_versioned("some text");
        for damaged in [&bytes[..7], &[&bytes[..], &[0]].concat()[..]] {
            let found = decoded::<String>(damaged, 4, u32::MAX);
            assert!(matches!(found, Ok(Err(DecodeError::Corrupt { .. }))), "{found:?}");
        }
        assert_eq!(decoded::<String>(&bytes, 4, 2), Err("broken"));
    }
}
