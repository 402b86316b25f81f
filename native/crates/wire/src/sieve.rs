//! Takes small frames without a payload out of a hot stream, before they reach its inbox. A catcher
//! can take payloads too.
//!
//! Format and limits: packages/rpc/src/batch-format.ts and limits.ts. Every other frame goes on to
//! the inbox as a message of its own, and so does a request that is given back.
//! Invariants: the inbox gets whole messages, one after the other. The peer gets credit for no more
//! bytes than it has sent, and for none that wait in the inbox or for the catcher.

use crate::inbox::Inbox;
use std::collections::VecDeque;
use std::time::Instant;

const PREFIX_BYTES: usize = 5;
const BODY_TAG: u8 = 0x0a;
const FRAME_HEADER_BYTES: usize = 8;
const MESSAGE_BYTES_MAX: usize = (8 << 20) + 6;
const FRAMES_MAX: usize = 4096;
/// A frame with a longer head goes to the inbox.
const REQUEST_BYTES_MAX: usize = 512;
/// Twice what a mount may have without a reply.
const REQUESTS_MAX: usize = 2048;

/// The head of a frame without a payload.
pub struct Request {
    pub head: Vec<u8>,
    pub came: Instant,
}

#[derive(Debug, PartialEq)]
pub enum Verdict {
    Catch,
    /// The frame goes to the inbox.
    Pass,
    /// The frame and all behind it wait for `offer_again`. The window of the stream bounds them.
    Wait,
}

/// Gets the frames that have a small head and a payload.
pub trait Catcher: Send {
    fn offer(&mut self, head: &[u8], payload_bytes: usize) -> Verdict;
    /// The next bytes of the payload that it has caught.
    fn fill(&mut self, bytes: &[u8]);
}

/// What the next byte belongs to.
#[derive(Clone, Copy, Default, PartialEq)]
enum Part {
    #[default]
    Prefix,
    /// The tag of the body, and its length.
    BodyStart,
    FrameHeader,
    Request(usize),
    /// The head of a frame for the catcher, with the length of its payload.
    Head(usize, usize),
    /// Nothing: the catcher has made a payload of this length wait.
    Offered(usize),
    /// So many bytes go to the catcher.
    Caught(usize),
    /// So many bytes go to the inbox.
    Passing(usize),
}

#[derive(Default)]
pub struct Sieve {
    pub requests: VecDeque<Request>,
    /// What was wrong with the stream. Nothing is looked at afterwards.
    pub failure: Option<&'static str>,
    part: Part,
    gathered: Vec<u8>,
    message_left: usize,
    frame_count: usize,
    /// Messages that wait for the end of the frame that passes.
    given_back: Vec<u8>,
    /// Credit that the peer has earned. It is negative while the inbox has more than has come.
    credit: isize,
    catcher: Option<Box<dyn Catcher>>,
    /// What has come since the catcher has made a payload wait.
    backlog: VecDeque<u8>,
}

impl Sieve {
    pub(crate) fn new(catcher: Option<Box<dyn Catcher>>) -> Self {
        Self { catcher, ..Self::default() }
    }

    pub(crate) fn push(&mut self, bytes: &[u8], inbox: &mut Inbox) {
        let count = self.take(bytes, inbox);
        self.backlog.extend(&bytes[count..]);
    }

    pub(crate) fn offer_again(&mut self, inbox: &mut Inbox) {
        let Part::Offered(payload_bytes) = self.part else { return };
        self.offer(payload_bytes, inbox);
        let mut backlog = std::mem::take(&mut self.backlog);
        while let count @ 1.. = self.take(backlog.as_slices().0, inbox) {
            backlog.drain(..count);
        }
        if !backlog.is_empty() {
            self.backlog = backlog;
        }
    }

    /// Returns how many bytes it has used. These are all, unless a payload has to wait.
    fn take(&mut self, all: &[u8], inbox: &mut Inbox) -> usize {
        let mut bytes = all;
        while !bytes.is_empty() && self.failure.is_none() {
            let wanted = match self.part {
                Part::Prefix => PREFIX_BYTES,
                Part::BodyStart => self.gathered.len() + 1,
                Part::FrameHeader => FRAME_HEADER_BYTES,
                Part::Request(count) | Part::Head(count, _) | Part::Caught(count) | Part::Passing(count) => count,
                Part::Offered(_) => break,
            };
            let piece;
            (piece, bytes) = bytes.split_at(bytes.len().min(wanted - self.gathered.len()));
            match self.part {
                Part::Passing(left) => self.pass(piece, left - piece.len(), inbox),
                Part::Caught(left) => self.catch(piece, left - piece.len()),
                _ => {
                    self.gathered.extend_from_slice(piece);
                    if self.gathered.len() == wanted {
                        self.failure = self.end_part(inbox).err();
                    }
                }
            }
        }
        let count = all.len() - if self.failure.is_none() { bytes.len() } else { 0 };
        self.credit += count as isize;
        count
    }

    /// The head is gathered.
    fn offer(&mut self, payload_bytes: usize, inbox: &mut Inbox) {
        match self.catcher.as_mut().map_or(Verdict::Pass, |catcher| catcher.offer(&self.gathered, payload_bytes)) {
            Verdict::Wait => self.part = Part::Offered(payload_bytes),
            Verdict::Catch => {
                self.gathered.clear();
                self.part = Part::Caught(payload_bytes);
            }
            Verdict::Pass => {
                let mut start = message_start(self.gathered.len(), payload_bytes);
                start.append(&mut self.gathered);
                self.pass(&start, payload_bytes, inbox);
            }
        }
    }

    fn catch(&mut self, piece: &[u8], left: usize) {
        if let Some(catcher) = &mut self.catcher {
            catcher.fill(piece);
        }
        self.part = Part::Caught(left);
        if left == 0 {
            self.next_frame();
        }
    }

    /// The reader of the inbox gets the request after all.
    pub(crate) fn give_back(&mut self, head: &[u8], inbox: &mut Inbox) {
        let mut message = message_start(head.len(), 0);
        message.extend_from_slice(head);
        self.credit -= message.len() as isize;
        if matches!(self.part, Part::Passing(_)) { self.given_back.append(&mut message) } else { inbox.push(&message) }
    }

    /// The credit that the peer gets now, after `taken` bytes have left the inbox.
    pub(crate) fn take_credit(&mut self, taken: usize) -> usize {
        self.credit += taken as isize;
        let due = self.credit.max(0);
        self.credit -= due;
        due as usize
    }

    fn pass(&mut self, piece: &[u8], left: usize, inbox: &mut Inbox) {
        self.credit -= piece.len() as isize;
        inbox.push(piece);
        self.part = Part::Passing(left);
        if left == 0 {
            inbox.push(&std::mem::take(&mut self.given_back));
            self.next_frame();
        }
    }

    fn end_part(&mut self, inbox: &mut Inbox) -> Result<(), &'static str> {
        match (self.part, self.gathered.as_slice()) {
            (Part::Prefix, &[flag, a, b, c, d]) => {
                (self.message_left, self.frame_count) = (u32::from_be_bytes([a, b, c, d]) as usize, 0);
                if flag != 0 || self.message_left > MESSAGE_BYTES_MAX {
                    return Err("a message is compressed, or has more than 8 MiB");
                }
                self.gathered.clear();
                self.part = if self.message_left > 0 { Part::BodyStart } else { Part::Prefix };
            }
            (Part::BodyStart, [tag, length @ ..]) => {
                self.message_left = self.message_left.checked_sub(1).ok_or("a message ends inside the length of its body")?;
                let is_whole = length.last().is_some_and(|&byte| byte < 0x80);
                let value = length.iter().rev().fold(0, |value, &byte| value << 7 | u64::from(byte & 0x7f));
                if *tag != BODY_TAG || if is_whole { value != self.message_left as u64 } else { length.len() == 5 } {
                    return Err("a message is not one body");
                }
                if is_whole {
                    self.next_frame();
                }
            }
            (Part::FrameHeader, &[a, b, c, d, e, f, g, h]) => {
                self.begin_frame(u32::from_le_bytes([a, b, c, d]) as usize, u32::from_le_bytes([e, f, g, h]) as usize, inbox)?;
            }
            (Part::Head(_, payload_bytes), _) => self.offer(payload_bytes, inbox),
            _ => {
                if self.requests.len() == REQUESTS_MAX {
                    return Err("the peer has too many requests without a reply");
                }
                self.requests.push_back(Request { head: self.gathered.clone(), came: Instant::now() });
                self.next_frame();
            }
        }
        Ok(())
    }

    fn begin_frame(&mut self, head_bytes: usize, payload_bytes: usize, inbox: &mut Inbox) -> Result<(), &'static str> {
        let frame_bytes = FRAME_HEADER_BYTES + head_bytes + payload_bytes;
        self.message_left = self.message_left.checked_sub(frame_bytes).ok_or("a frame is longer than its message")?;
        self.frame_count += 1;
        if self.frame_count > FRAMES_MAX {
            return Err("a message has more than 4096 frames");
        }
        self.gathered.clear();
        let is_small = (1..=REQUEST_BYTES_MAX).contains(&head_bytes);
        if is_small && payload_bytes == 0 {
            self.part = Part::Request(head_bytes);
        } else if is_small && self.catcher.is_some() {
            self.part = Part::Head(head_bytes, payload_bytes);
        } else {
            self.pass(&message_start(head_bytes, payload_bytes), head_bytes + payload_bytes, inbox);
        }
        Ok(())
    }

    fn next_frame(&mut self) {
        self.gathered.clear();
        self.part = if self.message_left > 0 { Part::FrameHeader } else { Part::Prefix };
    }
}

/// All that comes before the head in a message of one frame.
pub fn message_start(head_bytes: usize, payload_bytes: usize) -> Vec<u8> {
    let body_bytes = FRAME_HEADER_BYTES + head_bytes + payload_bytes;
    let mut start = Vec::with_capacity(32);
    start.extend([0, 0, 0, 0, 0, BODY_TAG]);
    push_varint(&mut start, body_bytes as u64);
    let length = (start.len() - PREFIX_BYTES + body_bytes) as u32;
    start[1..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
    start.extend([head_bytes, payload_bytes].into_iter().flat_map(|count| (count as u32).to_le_bytes()));
    start
}

pub fn push_varint(target: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        target.push(value as u8 | 0x80);
        value >>= 7;
    }
    target.push(value as u8);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Arc, Mutex};

    fn below(state: &mut u64, end: usize) -> usize {
        *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (*state >> 33) as usize % end
    }

    /// A message with several frames, and each of these frames as a message of its own.
    fn message(seed: &mut u64) -> (Vec<u8>, Vec<Vec<u8>>) {
        let (mut body, mut singles) = (Vec::new(), Vec::new());
        for _ in 0..below(seed, 5) {
            let (head_bytes, payload_bytes) = (below(seed, 3) * below(seed, 400), below(seed, 2) * below(seed, 3000));
            let mut single = message_start(head_bytes, payload_bytes);
            let header_at = single.len() - FRAME_HEADER_BYTES;
            single.extend((0..head_bytes + payload_bytes).map(|_| below(seed, 256) as u8));
            body.extend_from_slice(&single[header_at..]);
            singles.push(single);
        }
        let mut batch = vec![BODY_TAG];
        push_varint(&mut batch, body.len() as u64);
        ([&[0], &((batch.len() + body.len()) as u32).to_be_bytes()[..], &batch, &body].concat(), singles)
    }

    /// Gives random verdicts, and keeps what it catches as messages.
    struct Moody(u64, Arc<Mutex<Vec<u8>>>);

    impl Catcher for Moody {
        fn offer(&mut self, head: &[u8], payload_bytes: usize) -> Verdict {
            match below(&mut self.0, 4) {
                0 => Verdict::Pass,
                1 | 2 => Verdict::Wait,
                _ => {
                    self.fill(&[&message_start(head.len(), payload_bytes), head].concat());
                    Verdict::Catch
                }
            }
        }

        fn fill(&mut self, bytes: &[u8]) {
            self.1.lock().unwrap().extend(bytes);
        }
    }

    /// Feeds the stream in random pieces, and gives every request back at a random time.
    fn sift(seed: &mut u64, mut stream: &[u8]) -> (Sieve, Vec<u8>, usize) {
        let caught = Arc::default();
        let catcher = (below(seed, 3) > 0).then(|| -> Box<dyn Catcher> { Box::new(Moody(*seed, Arc::clone(&caught))) });
        let (mut sieve, mut inbox, mut passed, mut scratch) = (Sieve::new(catcher), Inbox::default(), Vec::new(), [0; 4096]);
        let (total, mut credit) = (stream.len(), 0);
        while !stream.is_empty() || matches!(sieve.part, Part::Offered(_)) {
            let piece;
            (piece, stream) = stream.split_at(stream.len().min(1 + below(seed, 3) * below(seed, 500)));
            sieve.push(piece, &mut inbox);
            if below(seed, 4) == 0 {
                sieve.offer_again(&mut inbox);
            }
            while let Some(request) = (stream.is_empty() || below(seed, 3) == 0).then(|| sieve.requests.pop_front()).flatten() {
                sieve.give_back(&request.head, &mut inbox);
            }
            credit += sieve.take_credit(0);
            while let Some((_, count)) = inbox.take(&mut scratch) {
                passed.extend_from_slice(&scratch[..count]);
                credit += sieve.take_credit(count);
            }
            assert!(credit <= total - stream.len() - sieve.backlog.len());
        }
        passed.append(&mut caught.lock().unwrap());
        (sieve, passed, credit)
    }

    #[test]
    fn every_frame_arrives_once_and_whole_and_all_credit_returns() {
        for mut seed in 0..500 {
            let (messages, singles): (Vec<_>, Vec<_>) = (0..4).map(|_| message(&mut seed)).unzip();
            let (stream, mut expected) = (messages.concat(), singles.concat());
            let (sieve, passed, credit) = sift(&mut seed, &stream);
            assert_eq!((sieve.failure, credit), (None, stream.len()));
            let mut rest = passed.as_slice();
            while !rest.is_empty() {
                let index = expected.iter().position(|single| rest.starts_with(single)).expect("a whole message");
                rest = &rest[expected.swap_remove(index).len()..];
            }
            assert!(expected.is_empty());
        }
    }

    #[test]
    fn damaged_streams_fail_without_a_panic() {
        let mut failures = std::collections::BTreeSet::new();
        for mut seed in 0..5000 {
            let mut stream = [message(&mut seed).0, message(&mut seed).0].concat();
            for _ in 0..=below(&mut seed, 3) {
                let end = stream.len().min(24);
                stream[below(&mut seed, end)] = [0, 1, 0x80, 0xff, below(&mut seed, 256) as u8][below(&mut seed, 5)];
            }
            failures.extend(sift(&mut seed, &stream).0.failure);
        }
        assert_eq!(failures.len(), 4, "{failures:?}");
    }

    #[test]
    fn waiting_requests_are_bounded() {
        let (mut sieve, mut inbox) = (Sieve::default(), Inbox::default());
        sieve.push(&[message_start(1, 0), vec![1]].concat().repeat(REQUESTS_MAX + 9), &mut inbox);
        assert_eq!((sieve.requests.len(), sieve.failure.is_some(), inbox.held_bytes()), (REQUESTS_MAX, true, 0));
    }
}
