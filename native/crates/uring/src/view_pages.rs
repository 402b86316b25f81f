//! The views of the commands in flight, at addresses that a kernel cannot mistake.
//!
//! A worker of io_uring sends a command that has met a full queue. On a kernel with the x32 ABI,
//! some workers pass for 32-bit programs, and the NVMe driver cuts the address of the views to 32
//! bits. Whatever lies there would then name the memory of the transfer.
//!
//! Invariant: each address is above 4 GiB, and its lower half is below 2 MiB, where Linux maps
//! nothing unasked. So such a command fails with EFAULT, and the block descriptor repeats it.

use std::io;

use io_uring::squeue::Entry128;

use crate::namespace::PAGE_BYTES;
use crate::nvme;

/// So many commands of a ring are in flight at most.
pub const PAGE_COUNT: u32 = 512;
const BYTES: usize = PAGE_COUNT as usize * PAGE_BYTES as usize;
const VIEWS_MAX: usize = PAGE_BYTES as usize / size_of::<libc::iovec>();

/// See the module.
pub struct ViewPages {
    start: usize,
    free_pages: Vec<u32>,
}

impl ViewPages {
    pub fn new() -> io::Result<Self> {
        let (access, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE);
        for start in (1..4096_usize).map(|upper_half| upper_half << 32) {
            // SAFETY: the flag keeps the kernel from replacing any mapping.
            if unsafe { libc::mmap(start as *mut libc::c_void, BYTES, access, flags, -1, 0) } as usize == start {
                return Ok(Self { start, free_pages: (0..PAGE_COUNT).rev().collect() });
            }
        }
        Err(io::Error::last_os_error())
    }

    /// Copies the views of the entry to a free page. Returns that, and an entry that points there.
    ///
    /// # Safety
    /// The entry is one of `Command::entry`, and its views are still in place.
    pub unsafe fn take(&mut self, entry: Entry128) -> (u32, Entry128) {
        let page = self.free_pages.pop().expect("a page is free");
        let target = (self.start + page as usize * PAGE_BYTES as usize) as *mut libc::iovec;
        let (moved, views, count) = nvme::with_views_at(entry, target);
        assert!(count <= VIEWS_MAX, "the views of a command fit a page");
        // SAFETY: the caller keeps the views, and no command uses this page.
        unsafe { std::ptr::copy_nonoverlapping(views, target, count) };
        (page, moved)
    }

    /// Its command has ended.
    pub fn give(&mut self, page: u32) {
        self.free_pages.push(page);
    }
}

impl Drop for ViewPages {
    fn drop(&mut self) {
        // The kernel may still read the views of a command in flight.
        if self.free_pages.len() == PAGE_COUNT as usize {
            // SAFETY: the mapping is ours, and unused.
            unsafe { libc::munmap(self.start as *mut libc::c_void, BYTES) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nvme::Command;

    #[test]
    fn the_lower_half_of_an_address_leads_to_no_memory() {
        let views = [libc::iovec { iov_base: 8192 as *mut libc::c_void, iov_len: 4096 }; VIEWS_MAX];
        for pages in &mut [ViewPages::new().expect("memory"), ViewPages::new().expect("more memory")] {
            for _ in 0..PAGE_COUNT {
                // SAFETY: the views are a local.
                let (_, entry) = unsafe { pages.take(Command::transfer(true, 1, 0, 8, None).entry(-1, &views)) };
                let (_, address, count) = nvme::with_views_at(entry, std::ptr::null());
                // SAFETY: the page has so many views.
                assert_eq!((count, unsafe { *address.add(count - 1) }.iov_base as usize), (VIEWS_MAX, 8192));
                assert!(address as usize >> 32 > 0);
                // SAFETY: the call changes nothing, and fails for a page that is not mapped.
                assert_eq!(unsafe { libc::msync(address as usize as u32 as usize as *mut libc::c_void, 1, libc::MS_ASYNC) }, -1);
            }
        }
    }
}
