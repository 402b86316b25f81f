//! Payloads by libfabric: a `Source` offers them, and a `Reader` fetches them by one-sided reads.
//! A `Lane` runs one of them on a thread.
//!
//! The caller carries addresses, keys and offers between the two on an authenticated connection.
//! Invariant: no memory is ever registered for remote writes. docs/internals/fabric.md has the
//! rest.

mod endpoint;
mod lane;
mod offer;
mod proof;
mod reader;
mod source;
mod window;
mod worker;

pub use endpoint::{Endpoint, load};
pub use lane::{End, Job, Lane, News};
pub use proof::Prover;
pub use reader::Reader;
pub use source::Source;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// Every failure has the same cure, which is to close the endpoint. So it is only a text.
pub type Result<T> = std::result::Result<T, String>;

/// A thread that panics fails its lane, and no other.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
