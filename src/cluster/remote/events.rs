//! Reads Server-Sent Events from pieces of text.

/// One event.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Message {
    pub event: String,
    pub id: Option<String>,
    pub data: String,
}

/// Received text that has not been parsed into events yet.
#[derive(Default)]
pub struct Buffer {
    text: Vec<u8>,
    /// The position in `text` where the search for `END` resumes.
    searched: usize,
}

/// The line feeds that end an event. Nodes send no carriage returns.
const END: &[u8] = b"\n\n";

impl Buffer {
    pub fn push(&mut self, piece: &[u8]) {
        self.text.extend_from_slice(piece);
    }

    /// The next complete event.
    pub fn next_message(&mut self) -> Option<Message> {
        let rest = &self.text[self.searched..];
        let Some(end) = rest.windows(END.len()).position(|bytes| bytes == END) else {
            // `END` may be split across two pieces, so search the last byte again next time.
            self.searched = self.text.len().saturating_sub(END.len() - 1);
            return None;
        };
        let event: Vec<u8> = self.text.drain(..self.searched + end + END.len()).collect();
        self.searched = 0;
        Some(parse(&String::from_utf8_lossy(&event)))
    }
}

fn parse(event: &str) -> Message {
    let mut message = Message::default();
    for line in event.lines() {
        let (field, value) = line.split_once(": ").unwrap_or((line, ""));
        match field {
            "event" => value.clone_into(&mut message.event),
            "id" => message.id = Some(value.to_owned()),
            "data" => message.data.push_str(value),
            // The standard says to ignore unknown fields.
            _ => {}
        }
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_arrive_in_any_pieces() {
        let text =
            b"id: 7\nevent: batch\ndata: {\"a\":\"b: c\"}\n\nid: 8\n\nevent: end\ndata: {}\n\n";
        for size in 1..text.len() {
            let (mut buffer, mut messages) = (Buffer::default(), Vec::new());
            for piece in text.chunks(size) {
                buffer.push(piece);
                messages.extend(std::iter::from_fn(|| buffer.next_message()));
            }
            let [batch, silent, end] = &messages[..] else { panic!("{messages:?}") };
            assert_eq!((&*batch.event, &*batch.data), ("batch", "{\"a\":\"b: c\"}"));
            assert_eq!((silent.id.as_deref(), &*silent.data), (Some("8"), ""));
            assert_eq!((&*end.event, &end.id), ("end", &None));
        }
    }
}
