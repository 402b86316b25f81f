//! Data threads: they move the file data of a mount or a gateway (docs/adr/0124).
//!
//! The event loop connects, judges the peer, and hands the connection to a thread. It then gives
//! the threads tasks: fetch and verify blocks, push a fragment, or compute. A thread decides
//! nothing. It reports how each task has ended, and the event loop chooses what follows.
//! The node binary provides nghttp2, so the tests of connections are in packages/client.

mod compute;
mod decoder;
mod fetch;
mod link;
mod mailbox;
mod pool;
mod reports;
mod transfers;
mod view;
mod worker;

pub use compute::{Chunk, rebuild, unpack};
pub use fetch::{Fetch, FragmentName, are_good_blocks};
pub use link::Link;
pub use pool::Pool;
pub use reports::{News, Outcome, Receipt};
pub use transfers::Transfer;
pub use view::View;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A thread that panics is reported, and the process ends. Until then others must not panic too.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
