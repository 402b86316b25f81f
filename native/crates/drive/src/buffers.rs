//! The memory that the threads read and receive into. It is mapped on demand, and goes back to the
//! kernel when nobody has needed it for a while. So an idle server has none.

use crate::lock;
use crate::request::{BLOCK_BYTES, READ_BYTES_MAX};
use cfs_uring::ForeignView;
use std::collections::VecDeque;
use std::ptr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const SPARE_TIME: Duration = Duration::from_secs(2);
const SIZE_COUNT: usize = READ_BYTES_MAX.ilog2() as usize + 1;
/// A drive pins one huge page much faster than 512 small ones.
const HUGE_PAGE_BYTES: usize = 2 << 20;

/// Aligned to a page. Its size is a power of two.
struct Mapping {
    address: *mut u8,
    size: usize,
}

// SAFETY: the mapping has one owner, and belongs to no thread.
unsafe impl Send for Mapping {}

impl Mapping {
    fn new(size: usize) -> Option<Self> {
        let (rights, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        // SAFETY: a new anonymous mapping touches nothing that exists.
        let address = unsafe { libc::mmap(ptr::null_mut(), size, rights, flags, -1, 0) };
        if address == libc::MAP_FAILED {
            return None;
        }
        // SAFETY: the range is ours. A forked child must not keep pages that a device writes to.
        unsafe {
            libc::madvise(address, size, libc::MADV_DONTFORK);
            if size >= HUGE_PAGE_BYTES {
                libc::madvise(address, size, libc::MADV_HUGEPAGE);
            }
        }
        Some(Self { address: address.cast(), size })
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: the mapping is ours, and is removed once.
        unsafe { libc::munmap(self.address.cast(), self.size) };
    }
}

/// It has what its last owner has left in it, and returns to its `Buffers` by itself.
pub struct Buffer {
    /// None only while it is dropped.
    mapping: Option<Mapping>,
    pub length: usize,
    buffers: Arc<Buffers>,
}

impl Buffer {
    /// The owner must not touch the bytes while the kernel has the view.
    pub fn view(&self) -> ForeignView {
        let mapping = self.mapping.as_ref().expect("a buffer has its mapping");
        ForeignView { address: mapping.address, length: self.length.min(mapping.size) }
    }

    pub fn bytes(&self) -> &[u8] {
        let ForeignView { address, length } = self.view();
        // SAFETY: the range lies in our mapping.
        unsafe { std::slice::from_raw_parts(address, length) }
    }

    pub fn bytes_mut(&mut self) -> &mut [u8] {
        let ForeignView { address, length } = self.view();
        // SAFETY: the range lies in our mapping, which has no other owner.
        unsafe { std::slice::from_raw_parts_mut(address, length) }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        if let Some(mapping) = self.mapping.take() {
            self.buffers.give(mapping);
        }
    }
}

#[derive(Default)]
struct Spare {
    /// The one that was given back last is at the end.
    by_size: [VecDeque<(Mapping, Instant)>; SIZE_COUNT],
    bytes: usize,
}

impl Spare {
    fn pop_oldest(&mut self, before: Instant) -> Option<Mapping> {
        let is_old = |list: &&mut VecDeque<(Mapping, Instant)>| list.front().is_some_and(|(_, since)| *since <= before);
        let (mapping, _) = self.by_size.iter_mut().filter(is_old).min_by_key(|list| list[0].1)?.pop_front()?;
        self.bytes -= mapping.size;
        Some(mapping)
    }
}

pub struct Buffers {
    spare: Mutex<Spare>,
    spare_bytes_max: usize,
    mapped_count: AtomicUsize,
}

impl Buffers {
    pub fn new(spare_bytes_max: usize) -> Arc<Self> {
        Arc::new(Self { spare: Mutex::default(), spare_bytes_max, mapped_count: AtomicUsize::new(0) })
    }

    /// At most `READ_BYTES_MAX`. None: the kernel has no memory.
    pub fn take(self: &Arc<Self>, length: usize) -> Option<Buffer> {
        let size = length.next_power_of_two().max(BLOCK_BYTES);
        let mut spare = lock(&self.spare);
        let known = spare.by_size[size.ilog2() as usize].pop_back().map(|(mapping, _)| mapping).inspect(|_| spare.bytes -= size);
        drop(spare);
        let mapping = known.or_else(|| Mapping::new(size).inspect(|_| _ = self.mapped_count.fetch_add(1, Ordering::Relaxed)))?;
        Some(Buffer { mapping: Some(mapping), length, buffers: Arc::clone(self) })
    }

    fn give(&self, mapping: Mapping) {
        let (mut spare, now) = (lock(&self.spare), Instant::now());
        spare.bytes += mapping.size;
        spare.by_size[mapping.size.ilog2() as usize].push_back((mapping, now));
        // Sizes that nobody asks for any more must not keep the others out.
        let excess: Vec<_> = std::iter::from_fn(|| (spare.bytes > self.spare_bytes_max).then(|| spare.pop_oldest(now))?).collect();
        drop(spare);
        if !excess.is_empty() {
            self.mapped_count.fetch_sub(excess.len(), Ordering::Relaxed);
        }
    }

    pub fn trim(&self, now: Instant) {
        let Some(before) = now.checked_sub(SPARE_TIME) else { return };
        let count = std::iter::from_fn(|| lock(&self.spare).pop_oldest(before)).count();
        self.mapped_count.fetch_sub(count, Ordering::Relaxed);
    }

    /// No buffer is in use, and none is spare.
    pub fn is_empty(&self) -> bool {
        self.mapped_count.load(Ordering::Relaxed) == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spare_memory_is_bounded_and_leaves_after_a_while() {
        let buffers = Buffers::new(8 * BLOCK_BYTES);
        drop([1, 1, 4, 4].map(|blocks| buffers.take(blocks * BLOCK_BYTES)));
        assert_eq!((lock(&buffers.spare).bytes, buffers.mapped_count.load(Ordering::Relaxed)), (8 * BLOCK_BYTES, 2));
        let used = buffers.take(3 * BLOCK_BYTES);
        buffers.trim(Instant::now() + SPARE_TIME);
        assert_eq!((lock(&buffers.spare).bytes, buffers.is_empty()), (0, false));
        drop(used);
        buffers.trim(Instant::now() + SPARE_TIME);
        assert!(buffers.is_empty());
    }
}
