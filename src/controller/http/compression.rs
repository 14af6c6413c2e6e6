//! Compresses long answers with gzip or zstd, according to `Accept-Encoding`.

use tower_http::CompressionLevel;
use tower_http::compression::CompressionLayer;
use tower_http::compression::predicate::SizeAbove;

/// Answers shorter than this many bytes are not compressed.
const COMPRESSED_BYTES_MIN: u64 = 1_024;

/// Compresses at the fastest levels: a program that polls a node usually has a fast link to it.
pub(super) fn layer() -> CompressionLayer<SizeAbove> {
    CompressionLayer::new()
        .quality(CompressionLevel::Fastest)
        .compress_when(SizeAbove::new(COMPRESSED_BYTES_MIN))
}
