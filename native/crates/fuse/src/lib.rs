//! The FUSE device: mounting, and requests and replies in batches.
//!
//! Mechanism only: which operations exist and what they mean is decided in TypeScript. Everything here is a system call, a
//! buffer, or an error with its errno. No Node-API, so that `cargo test` covers it.

mod block_device;
mod device;
mod error;
mod follower;
mod mount;
mod page_lock;
mod patience;
mod region;
mod taken;

pub use device::{Batch, Device, Notifier, REPLY_WORDS, Reply};
pub use error::FuseError;
pub use follower::{Follower, Locator, move_to_core};
pub use mount::{Method, MountOptions, UnmountOptions, mount, unmount};
pub use page_lock::run_unless_locked;
pub use patience::Patience;
pub use region::{HEAD_BYTES, Layout, Region, TAKEN_COUNT};
