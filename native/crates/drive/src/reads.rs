//! The reads of one thread, from their requests to their replies.
//!
//! Invariants: bytes leave only after a complete read. A request gets one reply, or goes to the
//! event loop once.

use crate::buffers::Buffer;
use crate::container::{Container, Progress};
use crate::link::{Link, Shared};
use crate::maps::Piece;
use crate::request::{Permit, reply_start};
use crate::service::Common;
use crate::tables::Loan;
use crate::window::Window;
use cfs_uring::Reactor;
use cfs_wire::Request;
use std::collections::{BTreeMap, VecDeque};
use std::io::IoSlice;
use std::sync::{Arc, PoisonError};
use std::time::Instant;

pub const READ_SLOTS: usize = 256;
/// Reads that run or whose replies wait, of all links of the thread. Grown windows come on top.
const BUSY_BYTES_MAX: usize = 12 << 20;
/// Replies that share one write.
const REPLIES_PER_WRITE: usize = 64;

struct Read {
    link: u32,
    /// None after its drive was recalled: the event loop has the request then.
    request: Option<Request>,
    /// What comes before the bytes in the reply.
    start: Vec<u8>,
    buffer: Buffer,
    container: u64,
    offset: u64,
    began: Instant,
}

struct Flight {
    file: Container,
    /// None when it has ended, and only the file is left to close.
    read: Option<Read>,
    /// Its drive was recalled, and may never answer.
    is_given_up: bool,
}

pub struct Served {
    pub link: Arc<Link>,
    window: Window,
    busy_bytes: usize,
    /// The part of `busy_bytes` that waits for drives.
    reading_bytes: usize,
    /// A request waits for memory.
    is_limited: bool,
    replies: VecDeque<Read>,
    /// Of the first reply.
    sent_bytes: usize,
    /// Requests whose reads have failed or were given up.
    unanswered: Vec<Request>,
}

impl Served {
    pub fn new(link: Arc<Link>, common: &Common) -> Self {
        Self {
            link,
            window: Window::new(Arc::clone(&common.free_window_bytes)),
            busy_bytes: 0,
            reading_bytes: 0,
            is_limited: false,
            replies: VecDeque::new(),
            sent_bytes: 0,
            unanswered: Vec::new(),
        }
    }
}

pub struct Reads {
    flights: Vec<Option<Flight>>,
    free_slots: Vec<usize>,
    given_up_count: usize,
    /// Links that wait for memory or a slot. The first one gets the next.
    pub starved: VecDeque<u32>,
    busy_bytes: usize,
    /// Of the windows of all links.
    extra_bytes: usize,
    common: Arc<Common>,
}

impl Reads {
    pub fn new(common: Arc<Common>) -> Self {
        let (flights, free_slots) = ((0..common.read_slots).map(|_| None).collect(), (0..common.read_slots).rev().collect());
        Self { flights, free_slots, given_up_count: 0, starved: VecDeque::new(), busy_bytes: 0, extra_bytes: 0, common }
    }

    /// A drive that is out of service holds up nobody. Its reads keep their memory until they end.
    pub fn give_up_recalled(&mut self, links: &mut BTreeMap<u32, Served>, due: &mut BTreeMap<u32, u32>) {
        for flight in self.flights.iter_mut().flatten().filter(|flight| !flight.is_given_up && flight.file.loan.is_recalled()) {
            flight.is_given_up = true;
            self.given_up_count += 1;
            let Some(read) = &mut flight.read else { continue };
            self.busy_bytes -= read.buffer.length;
            if let Some(served) = links.get_mut(&read.link) {
                served.busy_bytes -= read.buffer.length;
                served.reading_bytes -= read.buffer.length;
                served.unanswered.extend(read.request.take());
                due.entry(read.link).or_default();
            }
        }
    }

    /// Takes the result of a step of a read. Returns the link that needs a turn.
    pub fn advance(&mut self, slot: usize, result: i64, links: &mut BTreeMap<u32, Served>, reactor: &mut Reactor) -> Option<u32> {
        let mut flight = self.flights[slot].take().expect("a completion belongs to a read in flight");
        let target = flight.read.as_ref().filter(|_| !flight.is_given_up).map(|read| (read.offset, read.buffer.view()));
        // SAFETY: `flights` keeps the buffer until the result has come.
        let Progress { result, is_over } = unsafe { flight.file.advance(result, target, reactor) };
        let ended = result.and_then(|result| Some((flight.read.take()?, result))).filter(|_| !flight.is_given_up);
        let link = ended.map(|(read, result)| self.end(read, result, &flight.file.loan, links));
        if is_over {
            self.given_up_count -= usize::from(flight.is_given_up);
            self.free_slots.push(slot);
        } else {
            self.flights[slot] = Some(flight);
        }
        link
    }

    fn end(&mut self, mut read: Read, result: i64, loan: &Loan, links: &mut BTreeMap<u32, Served>) -> u32 {
        let (link, length) = (read.link, read.buffer.length);
        loan.count_read(length, read.began.elapsed());
        if let Some(served) = links.get_mut(&link) {
            served.reading_bytes -= length;
            if result == length as i64
                && loan.decrypt.as_ref().is_none_or(|decrypt| decrypt(read.buffer.bytes_mut(), read.container, read.offset))
            {
                served.replies.push_back(read);
                return link;
            }
            served.busy_bytes -= length;
            served.unanswered.extend(read.request.take());
        }
        self.busy_bytes -= length;
        link
    }

    /// The link has closed. Its reads in flight end by themselves.
    pub fn forget(&mut self, served: Served) {
        self.busy_bytes -= served.busy_bytes - served.reading_bytes;
        self.extra_bytes -= served.window.extra_bytes;
        self.starved.retain(|&other| other != served.link.number);
    }

    fn change_window(&mut self, served: &mut Served, change: impl FnOnce(&mut Window)) {
        self.extra_bytes -= served.window.extra_bytes;
        change(&mut served.window);
        self.extra_bytes += served.window.extra_bytes;
    }

    /// Queues the reads that fit, and gives the event loop the requests that it has to answer.
    pub fn plan(&mut self, served: &mut Served, shared: &mut Shared, reactor: &mut Reactor) {
        let (link, stream) = (served.link.number, served.link.stream);
        served.is_limited = false;
        let mut is_starved = false;
        while let Some(queue) = shared.session.requests(stream).filter(|_| !shared.is_finished) {
            let Some(request) = queue.pop_front() else { break };
            let admitted = self.common.tables.read().unwrap_or_else(PoisonError::into_inner).admit(&request.head);
            let located = admitted.and_then(|(permit, loan)| match &loan.maps {
                Some(maps) => maps.locate(permit.container, permit.offset, permit.length).map(|pieces| (permit, loan, Some(pieces))),
                None => Some((permit, loan, None)),
            });
            match located {
                Some((permit, loan, pieces)) if 2 * self.given_up_count < self.flights.len() => {
                    let Permit { id, container, offset, length, .. } = permit;
                    let is_own_limit = served.busy_bytes + length > served.window.bytes();
                    served.is_limited = is_own_limit || self.busy_bytes + length > BUSY_BYTES_MAX + self.extra_bytes;
                    if served.is_limited || self.free_slots.is_empty() || self.starved.front().is_some_and(|&first| first != link) {
                        queue.push_front(request);
                        is_starved = !is_own_limit;
                        break;
                    }
                    if let Some(buffer) = self.common.buffers.take(length) {
                        self.starved.pop_front();
                        let (start, began) = (reply_start(id, length), Instant::now());
                        let read = Read { link, request: Some(request), start, buffer, container, offset, began };
                        self.begin(served, read, loan, pieces, reactor);
                    } else {
                        served.unanswered.push(request);
                    }
                }
                _ => served.unanswered.push(request),
            }
        }
        for request in served.unanswered.drain(..) {
            shared.session.give_back(stream, &request.head);
        }
        if served.busy_bytes == 0 {
            self.change_window(served, |window| window.shrink(usize::MAX));
        }
        if !is_starved {
            self.starved.retain(|&other| other != link);
        } else if !self.starved.contains(&link) {
            self.starved.push_back(link);
        }
    }

    fn begin(&mut self, served: &mut Served, read: Read, loan: Arc<Loan>, pieces: Option<Vec<Piece>>, reactor: &mut Reactor) {
        let slot = self.free_slots.pop().expect("a slot is free");
        for bytes in [&mut self.busy_bytes, &mut served.busy_bytes, &mut served.reading_bytes] {
            *bytes += read.buffer.length;
        }
        let file = match pieces {
            // SAFETY: `flights` keeps the buffer until the result has come.
            Some(pieces) => unsafe { Container::on_device(loan, read.container, pieces, read.buffer.view(), slot, reactor) },
            None => Container::open(loan, read.container, slot, reactor),
        };
        self.flights[slot] = Some(Flight { file, read: Some(read), is_given_up: false });
    }

    pub fn send_replies(&mut self, served: &mut Served, shared: &mut Shared) {
        let stream = served.link.stream;
        let is_gone = shared.session.requests(stream).is_none();
        while !is_gone && !served.replies.is_empty() && !shared.session.socket().is_blocked() {
            let is_loops_turn = shared.is_loop_writing || shared.is_finished;
            let count = if is_loops_turn { usize::from(shared.is_in_reply) } else { REPLIES_PER_WRITE };
            let parts = served.replies.iter().take(count).flat_map(|read| [&read.start[..], read.buffer.bytes()]);
            let mut pieces: Vec<_> = parts.map(IoSlice::new).collect();
            let mut pieces = pieces.as_mut_slice();
            IoSlice::advance_slices(&mut pieces, served.sent_bytes);
            let taken = if count == 0 { 0 } else { shared.session.try_write(stream, pieces) };
            if taken == 0 {
                break;
            }
            served.sent_bytes += taken;
            while served.replies.front().is_some_and(|read| read.start.len() + read.buffer.length <= served.sent_bytes)
                && let Some(Read { request, start, buffer, .. }) = served.replies.pop_front()
            {
                served.sent_bytes -= start.len() + buffer.length;
                self.common.reports.count_read(buffer.length, request.map(|request| request.came.elapsed()).unwrap_or_default());
                let is_wanted = served.is_limited && 2 * served.reading_bytes >= served.busy_bytes - buffer.length;
                self.change_window(served, |window| window.follow(buffer.length, is_wanted));
                served.busy_bytes -= buffer.length;
                self.busy_bytes -= buffer.length;
            }
            shared.is_in_reply = served.sent_bytes > 0;
            if !shared.is_in_reply && shared.is_loop_writing {
                shared.session.announce_room(stream);
            }
        }
        if is_gone || (shared.is_finished && !shared.is_in_reply) {
            served.replies.clear();
            self.busy_bytes -= served.busy_bytes - served.reading_bytes;
            served.busy_bytes = served.reading_bytes;
            if let Some(trailers) = shared.trailers.take() {
                shared.session.finish(stream, trailers);
            }
        }
    }
}
