//! The blocks of a client's cache in a local directory (docs/internals/cache-store.md).
//!
//! Invariant: only the tags of a block decide whether its bytes are returned. All other state is a
//! hint. So a race between processes, a kill or a power loss can cost a block, but never changes
//! one.

mod blocks;
mod directory;
mod eviction;
mod format;
mod ghosts;
mod ledger;
mod location;
mod pins;
mod service;
mod sweep;
mod system;
#[cfg(test)]
mod tests;
mod whole;

pub use blocks::{Lookup, Placing, Reason};
pub use directory::{Directory, Shared};
pub use format::{BLOCK_BYTES, Block, Cipher, Id, PIECE_BYTES, TAG_BYTES};
pub use location::find_mistake;
pub use service::{Answer, Lane, Service};
pub use system::Pages;
pub use whole::{Opening, Whole};
