//! The lent end of the journal, with the groups that may append to it. It does no I/O.
//!
//! One frame is in flight, and what comes meanwhile joins the next one.
//! Invariants: a refused message changes nothing. A reply is given only for a durable frame.

use crate::appends::{Follower, appends_of, batch_of, reply_to};
use crate::frame::{Frame, JournalEnd};

/// Bounds the memory of a write.
const FRAME_BYTES_MAX: usize = 128 << 10;

/// A batch whose entries are not durable yet.
pub struct Taken {
    pub link: u32,
    pub peer: u64,
    pub batch: Vec<u8>,
    pub reply: Vec<u8>,
}

pub struct Loan {
    end: JournalEnd,
    pub followers: Vec<Follower>,
    /// The durable frames, and then the one in flight.
    pub written: Vec<u8>,
    pub durable_bytes: usize,
    durable_index: u64,
    /// The last record of `written`.
    pub written_index: u64,
    open: Frame,
    /// Those of the frame in flight, and then those of the open one.
    pub unanswered: Vec<Taken>,
    flight_count: usize,
}

impl Loan {
    pub fn new(end: JournalEnd, followers: Vec<Follower>) -> Self {
        let JournalEnd { offset, last_index, .. } = end;
        Self {
            end,
            followers,
            written: Vec::new(),
            durable_bytes: 0,
            durable_index: last_index,
            written_index: last_index,
            open: Frame { offset, bytes: Vec::new(), last_index },
            unanswered: Vec::new(),
            flight_count: 0,
        }
    }

    /// Takes the body of a gRPC message of the peer, or refuses it.
    pub fn take(&mut self, link: u32, peer: u64, message: &[u8]) -> bool {
        let Some(batch) = batch_of(message) else { return false };
        let Some(appends) = appends_of(batch, peer, &self.followers) else { return false };
        let (length, last_index) = (self.open.bytes.len(), self.open.last_index);
        self.open.add(&self.end, self.durable_index, &appends);
        if self.open.bytes.len() > FRAME_BYTES_MAX.min(self.end.room - self.written.len()) {
            self.open.bytes.truncate(length);
            self.open.last_index = last_index;
            return false;
        }
        for follower in &mut self.followers {
            if let Some(append) = appends.iter().find(|append| append.follower.group == follower.group) {
                follower.clone_from(&append.follower);
            }
        }
        self.unanswered.push(Taken { link, peer, batch: batch.to_vec(), reply: reply_to(&appends) });
        true
    }

    /// The place in the file and the bytes of a frame that is in flight from now on.
    pub fn next_frame(&mut self) -> Option<(usize, &[u8])> {
        if self.flight_count > 0 || self.unanswered.is_empty() {
            return None;
        }
        self.open.seal(&self.end);
        self.written.append(&mut self.open.bytes);
        self.open.offset = self.end.offset + self.written.len();
        self.written_index = self.open.last_index;
        self.flight_count = self.unanswered.len();
        Some((self.end.offset + self.durable_bytes, &self.written[self.durable_bytes..]))
    }

    /// All copies have the frame in flight. Returns what may be answered.
    pub fn durable(&mut self) -> Vec<Taken> {
        self.durable_bytes = self.written.len();
        self.durable_index = self.written_index;
        self.unanswered.drain(..std::mem::take(&mut self.flight_count)).collect()
    }
}
