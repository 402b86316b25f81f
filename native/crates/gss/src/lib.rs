//! Kerberos through the GSSAPI library of the system, and the accounts that principals stand for.
//! All cryptography is the library's.

mod accounts;
mod context;
mod handshake;
mod library;

pub use accounts::{group_id, user_ids};
pub use context::Context;
pub use handshake::{Accepted, Initiator, accept, check_keytab};
pub use library::Failure;
