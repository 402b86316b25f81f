//! Answers small direct READs of a mount from tables that TypeScript fills (docs/adr/0041).
//!
//! The crate has no thread, no clock and no descriptor.
//! Invariant: a READ is answered only with verified blocks of the version that its handle has a
//! permit for at that moment. Every other READ that was taken goes back to the event loop, once. To
//! the loop that is a request which has waited in the kernel.

mod reads;
mod replies;
#[cfg(test)]
mod tests;

pub use reads::{Extent, Permit, Reads};
