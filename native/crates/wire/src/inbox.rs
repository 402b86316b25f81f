//! The received bytes of one stream, on their way into the memory of its reader.
//!
//! The reader can name a target, which is the rest of a payload. Bytes go there first, and the
//! reader is notified only when the target is full. Other bytes wait here.
//! Invariant: the bytes in the target come before those that wait. The flow-control window bounds
//! what waits, because the peer gets credit only for bytes that the reader has taken.

use std::collections::VecDeque;
use std::io::Read;
use std::ptr::NonNull;

#[derive(Default)]
pub struct Inbox {
    waiting: VecDeque<u8>,
    target: Option<NonNull<[u8]>>,
    filled: usize,
}

impl Inbox {
    /// Replaces the target. Bytes in the old one are forgotten.
    ///
    /// # Safety
    /// The target stays writable until `take` has reported it, it is replaced, or this is dropped.
    pub unsafe fn aim(&mut self, target: Option<NonNull<[u8]>>) {
        self.target = target;
        self.filled = 0;
    }

    pub fn push(&mut self, mut bytes: &[u8]) {
        if self.waiting.is_empty() {
            self.filled += fill(self.target, self.filled, &mut bytes);
        }
        self.waiting.extend(bytes);
    }

    /// How many bytes lie in the target and in the scratch. The target is forgotten then.
    pub fn take(&mut self, scratch: &mut [u8]) -> Option<(usize, usize)> {
        self.filled += fill(self.target, self.filled, &mut self.waiting);
        if self.target.is_some_and(|target| self.filled < target.len()) {
            return None;
        }
        self.target = None;
        let counts = (std::mem::take(&mut self.filled), self.waiting.read(scratch).unwrap_or(0));
        (counts != (0, 0)).then_some(counts)
    }

    /// Whether `take` would report something.
    pub fn is_ready(&self) -> bool {
        self.held_bytes() >= self.target.map_or(1, |target| target.len().max(1))
    }

    /// Removes the bytes that wait.
    pub fn take_waiting(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.waiting).into()
    }

    /// Bytes that `take` has not reported.
    pub fn held_bytes(&self) -> usize {
        self.filled + self.waiting.len()
    }

    /// Frees the memory that a pause has needed.
    pub fn trim(&mut self) {
        self.waiting.shrink_to_fit();
    }
}

fn fill(target: Option<NonNull<[u8]>>, begin: usize, source: &mut impl Read) -> usize {
    let Some(mut target) = target else { return 0 };
    // SAFETY: the caller of `aim` keeps the target writable.
    let rest = &mut unsafe { target.as_mut() }[begin..];
    let mut count = 0;
    while let Ok(more @ 1..) = source.read(&mut rest[count..]) {
        count += more;
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_keep_their_order_and_a_target_is_reported_when_it_is_full() {
        let (mut inbox, mut scratch, mut target) = (Inbox::default(), [0; 2], [0; 5]);
        inbox.push(b"abc");
        assert_eq!((inbox.take(&mut scratch), &scratch), (Some((0, 2)), b"ab"));
        // SAFETY: the target outlives its use.
        unsafe { inbox.aim(Some(NonNull::from(&mut target[..]))) };
        inbox.push(b"d");
        assert_eq!((inbox.take(&mut scratch), inbox.held_bytes()), (None, 2));
        inbox.push(b"efgh");
        assert_eq!((inbox.take(&mut scratch), &target, scratch[0]), (Some((5, 1)), b"cdefg", b'h'));
        assert_eq!(inbox.take(&mut scratch), None);
    }
}
