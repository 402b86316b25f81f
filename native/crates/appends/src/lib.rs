//! The normal appends of a follower: from the stream of its leader to the journal, and back.
//!
//! TypeScript lends the end of the journal, and names the term, the leader and the last index of
//! some groups (docs/adr/0076). A message whose appends continue these exactly is written and
//! acknowledged here. Any other one goes to TypeScript unchanged, so this crate reports no errors.
//! packages/cluster/src/peers/native-appends.test.ts checks its formats against TypeScript's.

mod appends;
mod borders;
mod frame;
mod loan;
#[cfg(test)]
mod tests;
mod writes;

pub use appends::Follower;
pub use borders::Borders;
pub use frame::JournalEnd;
pub use loan::{Loan, Taken};
pub use writes::{Encrypt, FileCopy, Writes};

fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, bytes) as u32
}
