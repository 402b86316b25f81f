//! A READ of the kernel.
//!
//! fuse_in_header and fuse_read_in: opcode 4, unique 8, node 16, handle 40, offset 48, size and
//! flags 56.

use std::ops::Range;

/// Only reads that pass by the page cache name a lock owner.
const READ_LOCK_OWNER: u64 = 2 << 32;

/// Of any request. 0 behind its end.
pub(crate) fn field(request: &[u8], at: usize) -> u64 {
    request.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| u64::from_le_bytes(*bytes))
}

#[derive(Clone, Copy)]
pub(crate) struct Request(pub [u8; 80]);

impl Request {
    pub fn unique(&self) -> u64 {
        field(&self.0, 8)
    }

    pub fn node(&self) -> u64 {
        field(&self.0, 16)
    }

    pub fn handle(&self) -> u64 {
        field(&self.0, 40)
    }

    pub fn length(&self) -> u64 {
        field(&self.0, 56) & 0xffff_ffff
    }

    pub fn range(&self) -> Range<u64> {
        field(&self.0, 48)..field(&self.0, 48).saturating_add(self.length())
    }

    pub fn is_direct(&self) -> bool {
        field(&self.0, 56) & READ_LOCK_OWNER != 0
    }

    /// fuse_out_header: | length 4 | error 4 | unique 8 |
    pub fn reply_head(&self) -> [u8; 16] {
        (u128::from(self.unique()) << 64 | (16 + u128::from(self.length()))).to_le_bytes()
    }
}
