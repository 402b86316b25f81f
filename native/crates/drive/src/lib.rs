//! Drive threads: they move the bytes of "Blocks" streams between sockets and drives.
//!
//! The event loop accepts a connection, judges its peer, and hands it to a thread (docs/adr/0123).
//! A thread answers a read only with its bytes, and writes a pushed fragment only where the event
//! loop says. All else goes to the event loop, which has all rules and all error messages.
//! The node binary provides nghttp2, so the tests of threads are in packages/drives.

mod buffers;
mod container;
mod link;
mod mailbox;
mod maps;
mod pushes;
mod reads;
mod reports;
mod request;
mod service;
mod stores;
mod tables;
mod window;
mod worker;

pub use link::Link;
pub use maps::{Extent, Maps, Piece};
pub use pushes::{Pushes, proof_of};
pub use reports::News;
pub use service::{Options, Service};
pub use stores::Place;
pub use tables::{Cipher, DriveCipher};

use std::sync::{Mutex, MutexGuard, PoisonError};

/// A thread that panics is reported, and the server ends. Until then others must not panic too.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
