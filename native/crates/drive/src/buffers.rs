//! The memory that one thread reads into. It is mapped on demand, so an idle thread has none.

use crate::request::{BLOCK_BYTES, READ_BYTES_MAX};
use std::ptr;

/// Unused buffers that are kept for the next reads.
const SPARE_BYTES_MAX: usize = 8 << 20;
const SIZE_COUNT: usize = READ_BYTES_MAX.ilog2() as usize + 1;

/// Aligned to a page. Its size is a power of two.
pub struct Buffer {
    address: *mut u8,
    size: usize,
}

impl Buffer {
    pub fn address(&self) -> *mut u8 {
        self.address
    }

    /// # Safety
    /// No read into the buffer is in flight.
    pub unsafe fn bytes(&self, length: usize) -> &[u8] {
        // SAFETY: the range lies in our mapping, and the caller knows that nobody writes to it.
        unsafe { std::slice::from_raw_parts(self.address, length.min(self.size)) }
    }

    /// # Safety
    /// No read into the buffer is in flight.
    pub unsafe fn bytes_mut(&mut self, length: usize) -> &mut [u8] {
        // SAFETY: the range lies in our mapping, and the caller knows that nobody else uses it.
        unsafe { std::slice::from_raw_parts_mut(self.address, length.min(self.size)) }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        // SAFETY: the mapping is ours, and is removed once.
        unsafe { libc::munmap(self.address.cast(), self.size) };
    }
}

#[derive(Default)]
pub struct Buffers {
    spare: [Vec<Buffer>; SIZE_COUNT],
    pub spare_bytes: usize,
}

impl Buffers {
    /// None: the kernel has no memory.
    pub fn take(&mut self, length: usize) -> Option<Buffer> {
        let size = length.next_power_of_two().max(BLOCK_BYTES);
        if let Some(buffer) = self.spare[size.ilog2() as usize].pop() {
            self.spare_bytes -= size;
            return Some(buffer);
        }
        let (rights, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        // SAFETY: a new anonymous mapping touches nothing that exists.
        let address = unsafe { libc::mmap(ptr::null_mut(), size, rights, flags, -1, 0) };
        if address == libc::MAP_FAILED {
            return None;
        }
        // SAFETY: the range is ours. A forked child must not keep pages that a device writes to.
        unsafe { libc::madvise(address, size, libc::MADV_DONTFORK) };
        Some(Buffer { address: address.cast(), size })
    }

    pub fn give(&mut self, buffer: Buffer) {
        // Sizes that nobody asks for any more must not keep the others out.
        while self.spare_bytes + buffer.size > SPARE_BYTES_MAX {
            let Some(other) = self.spare.iter_mut().rev().find_map(Vec::pop) else { return };
            self.spare_bytes -= other.size;
        }
        self.spare_bytes += buffer.size;
        self.spare[buffer.size.ilog2() as usize].push(buffer);
    }
}
