//! Payloads by libfabric: a `Source` offers them, and a `Reader` fetches them by one-sided reads.
//!
//! The caller carries addresses, keys and offers between the two on an authenticated connection.
//! Invariant: no memory is ever registered for remote writes. docs/internals/fabric.md has the
//! rest.

mod endpoint;
mod offer;
mod proof;
mod reader;
mod source;
mod window;

pub use endpoint::{Endpoint, load};
pub use proof::Prover;
pub use reader::Reader;
pub use source::Source;

/// Every failure has the same cure, which is to close the endpoint. So it is only a text.
pub type Result<T> = std::result::Result<T, String>;
