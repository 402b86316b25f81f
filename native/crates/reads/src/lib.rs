//! Answers READs of a mount from tables that TypeScript fills: small direct ones from the nodes
//! (docs/adr/0041), and those of a stream from its read-ahead (docs/adr/0124).
//!
//! The crate has no thread, no clock and no descriptor.
//! Invariant: a READ is answered only with verified blocks of the version that its handle has a
//! permit for at that moment. Every other READ that was taken goes back to the event loop, once. To
//! the loop that is a request which has waited in the kernel.

mod ahead;
#[cfg(test)]
mod ahead_tests;
mod answer;
mod reads;
mod replies;
mod request;
#[cfg(test)]
mod tests;

pub use ahead::Part;
pub use answer::Answer;
pub use reads::{Extent, Permit, Reads};
