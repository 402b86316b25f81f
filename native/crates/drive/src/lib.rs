//! Drive threads: they move the bytes of "Blocks" streams, and answer reads that need no decision.
//!
//! The event loop accepts a connection, judges its peer, and hands it to a thread (docs/adr/0040).
//! A thread answers a read only with its bytes. Every other request goes to the event loop, which
//! has all rules and all error messages.
//! The node binary provides nghttp2, so the tests of threads are in packages/drives.

mod buffers;
mod link;
mod mailbox;
mod reports;
mod request;
mod service;
mod tables;
mod worker;

pub use link::Link;
pub use reports::News;
pub use service::Service;

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A thread that panics is reported, and the server ends. Until then others must not panic too.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
pub use tables::Decrypt;
