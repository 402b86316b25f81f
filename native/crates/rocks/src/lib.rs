//! The few calls of RocksDB that the state store needs. Reads verify the checksum of every block.
//!
//! Batches and pages of scans are lists of entries (entries.rs), so one call moves many records.
//! Large values can lie in files beside the tables, where no compaction rewrites them.
//! Errors are the texts of RocksDB, which begin with their kind: "Corruption:", "IO error:".

mod cache;
mod database;
mod drive_wait;
mod encryption;
mod entries;
mod ffi;
mod pages;
mod tuning;
mod value_files;
mod value_format;
mod value_writer;

pub use cache::Cache;
pub use database::{Database, Scan, Scanned, View, WriteOptions, Written};
pub use drive_wait::watched;
pub use encryption::Encryption;
pub use pages::{Page, PageForm, unpack};
pub use value_format::ValueRule;
pub use value_writer::ValueUsage;

pub type Result<T> = std::result::Result<T, String>;
