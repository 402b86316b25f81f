//! The bytes of reads that one link may have under way follow rate times delay of the drives.
//!
//! A window grows while most of it waits for drives, and shrinks when it waits for the peer or is
//! not used. What it has beyond its first size comes from one budget for all threads.
//! Invariant: it shrinks only by bytes that have left. So a mount that stops reading its replies
//! holds no more of its thread's own memory than the first size.

use crate::request::READ_BYTES_MAX;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub struct Window {
    free_bytes: Arc<AtomicUsize>,
    pub extra_bytes: usize,
}

impl Window {
    pub fn new(free_bytes: Arc<AtomicUsize>) -> Self {
        Self { free_bytes, extra_bytes: 0 }
    }

    pub fn bytes(&self) -> usize {
        READ_BYTES_MAX + self.extra_bytes
    }

    /// A reply of `length` has left. `is_wanted`: requests wait, and so do reads for their drives.
    pub fn follow(&mut self, length: usize, is_wanted: bool) {
        if !is_wanted {
            return self.shrink(length);
        }
        // No link gets more than it leaves to the others.
        let take = |free: usize| (free >= self.extra_bytes + 2 * length).then(|| free - length);
        if self.free_bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok() {
            self.extra_bytes += length;
        }
    }

    pub fn shrink(&mut self, bytes: usize) {
        if let bytes @ 1.. = bytes.min(self.extra_bytes) {
            self.extra_bytes -= bytes;
            self.free_bytes.fetch_add(bytes, Ordering::Relaxed);
        }
    }
}

impl Drop for Window {
    fn drop(&mut self) {
        self.shrink(usize::MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_share_the_budget_and_give_it_back() {
        let (mib, free) = (1 << 20, Arc::new(AtomicUsize::new(64 << 20)));
        let mut windows = [(); 2].map(|()| Window::new(Arc::clone(&free)));
        windows.iter_mut().for_each(|window| (0..100).for_each(|_| window.follow(mib, true)));
        windows[0].follow(mib, false);
        assert_eq!(windows.each_ref().map(|window| window.bytes() / mib), [35, 20]);
        drop(windows);
        assert_eq!(free.load(Ordering::Relaxed), 64 << 20);
    }
}
