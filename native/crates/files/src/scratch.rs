//! Memory for the inputs and sums of `combine`.
//!
//! The threads share it, and the memory that was returned last is used first, so it is still in
//! the caches of the processor. It lies in huge pages, which the kernel pins and passes to a drive
//! in one piece. There are never more of these buffers than threads.

use std::sync::Mutex;

const HUGE_PAGE_BYTES: usize = 2 << 20;

static FREE: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

fn aligned(memory: &mut [u8], length: usize) -> &mut [u8] {
    let skipped = memory.as_ptr().align_offset(HUGE_PAGE_BYTES);
    &mut memory[skipped..][..length]
}

fn allocate(length: usize) -> Vec<u8> {
    let length = length.next_multiple_of(HUGE_PAGE_BYTES);
    let mut memory = vec![0; length + HUGE_PAGE_BYTES];
    // SAFETY: the range is inside the vector, and the advice changes no byte. A kernel that
    // rejects it uses small pages.
    unsafe { libc::madvise(aligned(&mut memory, length).as_mut_ptr().cast(), length, libc::MADV_HUGEPAGE) };
    memory
}

/// The bytes are aligned for O_DIRECT, and have old content.
pub fn with_scratch(length: usize, work: impl FnOnce(&mut [u8])) {
    let free = || FREE.lock().expect("nothing panics with the lock");
    let kept = free().pop();
    let mut memory = kept.filter(|memory| memory.len() >= length + HUGE_PAGE_BYTES).unwrap_or_else(|| allocate(length));
    work(aligned(&mut memory, length));
    free().push(memory);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_aligned_and_grows() {
        for length in [4096, HUGE_PAGE_BYTES, 3 * HUGE_PAGE_BYTES + 4096, 4096] {
            with_scratch(length, |bytes| assert_eq!((bytes.len(), bytes.as_ptr().align_offset(4096)), (length, 0)));
        }
    }
}
