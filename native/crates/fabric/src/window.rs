//! The memory that a peer may read. It has pages of its own, which begin as zeros, cost nothing
//! before their first use, and go back to the kernel at the end.

use crate::Result;
use libc::{MAP_ANONYMOUS, MAP_FAILED, MAP_PRIVATE, PROT_NONE, PROT_READ, PROT_WRITE};
use std::{io, ptr, slice};

/// So much inaccessible memory follows, which stops a provider that reads past the end.
const GUARD_BYTES: usize = 128 * 1024;

pub struct Window {
    address: *mut libc::c_void,
    length: usize,
}

impl Window {
    pub fn new(length: usize) -> Result<Self> {
        let failure = || Err(format!("cannot map a window: {}", io::Error::last_os_error()));
        // SAFETY: a new anonymous mapping changes no other memory.
        let address = unsafe { libc::mmap(ptr::null_mut(), length + GUARD_BYTES, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) };
        if address == MAP_FAILED {
            return failure();
        }
        let window = Self { address, length };
        // SAFETY: the range lies in the new mapping.
        if unsafe { libc::mprotect(address, length, PROT_READ | PROT_WRITE) } == 0 { Ok(window) } else { failure() }
    }

    pub fn len(&self) -> usize {
        self.length
    }

    pub fn bytes(&mut self) -> &mut [u8] {
        // SAFETY: the range is mapped until `drop`, and nobody else writes to it.
        unsafe { slice::from_raw_parts_mut(self.address.cast(), self.length) }
    }
}

impl Drop for Window {
    fn drop(&mut self) {
        // SAFETY: this is the mapping of `new`, and nothing borrows it.
        unsafe { libc::munmap(self.address, self.length + GUARD_BYTES) };
    }
}
