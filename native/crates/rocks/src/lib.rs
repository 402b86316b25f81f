//! The few calls of RocksDB that the state store needs. Reads verify the checksum of every block.
//!
//! Batches and pages of scans are lists of entries (entries.rs), so one call moves many records.
//! Errors are the texts of RocksDB, which begin with their kind: "Corruption:", "IO error:".

mod database;
mod encryption;
mod entries;
mod ffi;

pub use database::{Database, Scan, View};
pub use encryption::Encryption;

pub type Result<T> = std::result::Result<T, String>;
