//! Decodes the input as a frame of Kafka's protocol, without its size.
//!
//! libFuzzer's memory limit catches a decoder that trusts a length.

use yakt::kraft::kafka::protocol::reencode;

/// Runs one input.
///
/// # Panics
///
/// When the decoder panics, or cannot read what the encoder writes for a decoded request.
pub fn run(data: &[u8]) {
    if let Ok(frame) = reencode(data) {
        assert_eq!(reencode(&frame).as_ref(), Ok(&frame));
    }
}
