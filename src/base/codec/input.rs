//! postcard's input: bytes in memory, or a stream of pieces.
//!
//! One type serves both, because each type of input compiles the decoding of every value again.

use std::cell::Cell;

use postcard::Error::DeserializeUnexpectedEnd;
use postcard::de_flavors::Flavor;

use super::stream::{Loans, Reader};

/// The start of the self-describing form. It is a padded integer, which postcard never writes.
pub(super) const MARK: [u8; 4] = [0xd9, 0xd9, 0xf7, 0x00];

thread_local! {
    /// Whether the next four bytes are consumed only if they are the mark.
    pub(super) static SEEKS_MARK: Cell<bool> = const { Cell::new(false) };
}

/// An input that can look ahead for the mark.
pub(super) struct Input<'a> {
    /// Empty if there are `pieces`.
    left: &'a [u8],
    pieces: Option<(&'a mut Reader, Loans<'a>)>,
    has_json: bool,
}

impl<'a> Input<'a> {
    #[inline]
    pub(super) fn new(left: &'a [u8], pieces: Option<(&'a mut Reader, Loans<'a>)>) -> Self {
        Self { left, pieces, has_json: false }
    }

    fn is_at_mark(&mut self) -> bool {
        match &mut self.pieces {
            Some((reader, _)) => reader.peek(MARK.len()) == Some(&MARK[..]),
            None => self.left.starts_with(&MARK),
        }
    }

    /// Not inlined, so that the code for each field of each type stays small.
    #[inline(never)]
    fn pop_from_pieces(&mut self) -> Option<u8> {
        self.pieces.as_mut()?.0.pop()
    }

    #[inline(never)]
    fn lend_from_pieces(&mut self, count: usize) -> Option<&'a [u8]> {
        let (reader, loans) = self.pieces.as_mut()?;
        loans.lend(reader.take(count)?)
    }
}

impl<'a> Flavor<'a> for Input<'a> {
    /// The number of unread bytes in memory, and whether a value had the self-describing form.
    type Remainder = (usize, bool);
    type Source = &'a [u8];

    #[inline]
    fn pop(&mut self) -> postcard::Result<u8> {
        let byte = self.left.split_off_first().copied();
        byte.or_else(|| self.pop_from_pieces()).ok_or(DeserializeUnexpectedEnd)
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        Some(self.pieces.as_ref().map_or(self.left.len(), |(reader, _)| reader.len()))
    }

    #[inline]
    fn try_take_n(&mut self, count: usize) -> postcard::Result<&'a [u8]> {
        let bytes = self.left.split_off(..count);
        bytes.or_else(|| self.lend_from_pieces(count)).ok_or(DeserializeUnexpectedEnd)
    }

    #[inline]
    fn try_take_n_temp<'b>(&'b mut self, count: usize) -> postcard::Result<&'b [u8]>
    where
        'a: 'b,
    {
        if count == MARK.len() && SEEKS_MARK.replace(false) {
            if !self.is_at_mark() {
                return Ok(&[0; MARK.len()]);
            }
            self.has_json = true;
        }
        let bytes = match &mut self.pieces {
            Some((reader, _)) => reader.take(count),
            None => self.left.split_off(..count),
        };
        bytes.ok_or(DeserializeUnexpectedEnd)
    }

    #[inline]
    fn finalize(self) -> postcard::Result<Self::Remainder> {
        Ok((self.left.len(), self.has_json))
    }
}
