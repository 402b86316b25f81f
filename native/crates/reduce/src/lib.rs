//! Reduction of file data: where to cut it into chunks, what to call a chunk, and how to store it in fewer bytes.
//!
//! Safe Rust only. Nothing here knows about segments, drives or Node-API.
#![forbid(unsafe_code)]

mod cdc;
mod codec;
mod error;
mod sketch;

pub use cdc::{CHUNK_AVERAGE_BYTES, CHUNK_MAX_BYTES, CHUNK_MIN_BYTES, next_chunk_bytes};
pub use codec::{Codec, Compressor, Preference, compress_bound, decompress, decompress_delta};
pub use error::Error;
pub use sketch::{NO_SKETCH, Sketch, are_similar, sketch};

/// The name of a chunk: the BLAKE3 hash of its bytes before compression.
pub fn hash(bytes: &[u8]) -> [u8; 32] {
    *blake3::hash(bytes).as_bytes()
}
