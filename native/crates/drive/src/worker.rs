//! One drive thread: it takes turns on its links, and reads containers through its own ring.
//!
//! Invariants: bytes leave only after a complete read. A request gets one reply, or goes to the
//! event loop once. No lock is held while the kernel is asked for a read, because a drive can hang.

use crate::buffers::{Buffer, Buffers};
use crate::link::{Link, Shared};
use crate::mailbox::{LETTERS, Mailbox, READABLE, RING, WRITABLE};
use crate::reports::Reports;
use crate::request::{READ_BYTES_MAX, reply_start};
use crate::tables::{Loan, Tables};
use cfs_uring::{Choice, Driver, ForeignView, HEADER_WORDS, Operation, Options, VIEW_WORDS};
use cfs_wire::Request;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, IoSlice};
use std::sync::{Arc, PoisonError, RwLock};

const SLOTS: usize = 256;
const READ_WORDS: usize = HEADER_WORDS + VIEW_WORDS;
/// Reads that run or whose replies wait: of all links of the thread, and of one.
const BUSY_BYTES_MAX: usize = 12 << 20;
const LINK_BYTES_MAX: usize = READ_BYTES_MAX;
/// Replies that share one write.
const REPLIES_PER_WRITE: usize = 64;
/// After this time without work the spare memory goes back to the kernel.
const IDLE_MS: i32 = 2000;

struct Read {
    link: u32,
    /// None after its file was recalled: the event loop has the request then.
    request: Option<Request>,
    /// What comes before the bytes in the reply.
    start: Vec<u8>,
    buffer: Buffer,
    offset: u64,
    length: usize,
}

struct Served {
    link: Arc<Link>,
    busy_bytes: usize,
    replies: VecDeque<Read>,
    /// Of the first reply.
    sent_bytes: usize,
    /// Requests whose reads have failed or were given up.
    unanswered: Vec<Request>,
}

pub struct Worker {
    /// It is dropped first, and waits for the reads in flight.
    driver: Driver,
    flights: Vec<Option<(Read, Arc<Loan>)>>,
    free_slots: Vec<usize>,
    /// The memory of reads that are not submitted yet.
    planned: Vec<ForeignView>,
    /// Reads in flight whose files were recalled. Their drive may never answer.
    given_up_count: usize,
    links: BTreeMap<u32, Served>,
    /// Links that wait for memory or a slot. The first one gets the next.
    starved: VecDeque<u32>,
    busy_bytes: usize,
    buffers: Buffers,
    mailbox: Arc<Mailbox>,
    tables: Arc<RwLock<Tables>>,
    reports: Arc<Reports>,
}

impl Worker {
    /// Must be called on the thread that runs it.
    pub fn open(mailbox: Arc<Mailbox>, tables: Arc<RwLock<Tables>>, reports: Arc<Reports>) -> io::Result<Self> {
        let options =
            Options { engine: Choice::Ring, slots: SLOTS as u32, pool_bytes: 0, submission_words: SLOTS * READ_WORDS, thread_count: 0 };
        let driver = Driver::open(options)?;
        mailbox.watch(driver.poll_fd(), RING, 0, READABLE)?;
        Ok(Self {
            driver,
            flights: (0..SLOTS).map(|_| None).collect(),
            free_slots: (0..SLOTS).rev().collect(),
            planned: Vec::new(),
            given_up_count: 0,
            links: BTreeMap::new(),
            starved: VecDeque::new(),
            busy_bytes: 0,
            buffers: Buffers::default(),
            mailbox,
            tables,
            reports,
        })
    }

    pub fn run(&mut self) -> io::Result<()> {
        let mut events = [libc::epoll_event { events: 0, u64: 0 }; 64];
        // The links that get a turn, with the events of their sockets.
        let mut due = BTreeMap::new();
        loop {
            let count = self.mailbox.wait(&mut events, if self.buffers.spare_bytes > 0 { IDLE_MS } else { -1 })?;
            if count == 0 {
                self.buffers = Buffers::default();
            }
            for &libc::epoll_event { events, u64: token } in &events[..count] {
                match token {
                    RING => self.reap(&mut due)?,
                    LETTERS if !self.read_letters(&mut due) => return Ok(()),
                    LETTERS => {}
                    link => *due.entry(link as u32).or_default() |= events,
                }
            }
            while let Some((link, events)) = due.pop_first() {
                self.turn(link, events)?;
            }
            while let Some(&link) = self.starved.front() {
                self.turn(link, 0)?;
                if self.starved.front() == Some(&link) {
                    break;
                }
            }
        }
    }

    /// Returns false when the thread has to end.
    fn read_letters(&mut self, due: &mut BTreeMap<u32, u32>) -> bool {
        let letters = self.mailbox.take_letters();
        for link in letters.new_links {
            due.entry(link.number).or_default();
            self.links.insert(link.number, Served { link, busy_bytes: 0, replies: VecDeque::new(), sent_bytes: 0, unanswered: Vec::new() });
        }
        for link in letters.touched {
            due.entry(link).or_default();
        }
        if letters.has_recall {
            self.give_up_recalled(due);
        }
        !letters.is_closing
    }

    /// A drive that is out of service holds up nobody. Its reads keep their memory until they end.
    fn give_up_recalled(&mut self, due: &mut BTreeMap<u32, u32>) {
        for (read, _) in self.flights.iter_mut().flatten().filter(|(_, loan)| loan.is_recalled()) {
            let Some(request) = read.request.take() else { continue };
            self.given_up_count += 1;
            self.busy_bytes -= read.length;
            if let Some(served) = self.links.get_mut(&read.link) {
                served.busy_bytes -= read.length;
                served.unanswered.push(request);
                due.entry(read.link).or_default();
            }
        }
    }

    fn reap(&mut self, due: &mut BTreeMap<u32, u32>) -> io::Result<()> {
        for index in 0..self.driver.reap()? {
            let [slot, result] = [0, 1].map(|word| self.driver.arena().completion(2 * index + word));
            let (mut read, loan) = self.flights[slot as usize].take().expect("a completion belongs to a read in flight");
            self.free_slots.push(slot as usize);
            let Some(request) = &read.request else {
                self.given_up_count -= 1;
                continue;
            };
            loan.count_read(read.length, request.came.elapsed());
            due.entry(read.link).or_default();
            if let Some(served) = self.links.get_mut(&read.link) {
                // SAFETY: the read has ended.
                let bytes = unsafe { read.buffer.bytes_mut(read.length) };
                if result == read.length as f64 && loan.decrypt.as_ref().is_none_or(|decrypt| decrypt(bytes, read.offset)) {
                    served.replies.push_back(read);
                    continue;
                }
                served.busy_bytes -= read.length;
                served.unanswered.extend(read.request.take());
            }
            self.release(read);
        }
        Ok(())
    }

    fn release(&mut self, read: Read) {
        self.busy_bytes -= read.length;
        self.buffers.give(read.buffer);
    }

    fn turn(&mut self, number: u32, events: u32) -> io::Result<()> {
        let Some(mut served) = self.links.remove(&number) else { return Ok(()) };
        let link = Arc::clone(&served.link);
        let mut is_starved = false;
        if let Some(shared) = &mut *link.lock() {
            // An error of the socket shows at the next read.
            shared.session.ready(events & !WRITABLE != 0, events & WRITABLE != 0);
            self.send_replies(&mut served, shared);
            while !shared.is_loop_due && !shared.session.has_event() && shared.session.receive() {}
            // The peer may have widened its window.
            self.send_replies(&mut served, shared);
            for request in served.unanswered.drain(..) {
                shared.session.give_back(link.stream, &request.head);
            }
            is_starved = self.plan_reads(&mut served, shared);
            link.end_turn(shared, &self.reports);
            self.links.insert(number, served);
        } else {
            served.replies.into_iter().for_each(|read| self.release(read));
        }
        if !is_starved {
            self.starved.retain(|&other| other != number);
        } else if !self.starved.contains(&number) {
            self.starved.push_back(number);
        }
        self.submit()
    }

    /// Returns whether a request waits for what other links hold.
    fn plan_reads(&mut self, served: &mut Served, shared: &mut Shared) -> bool {
        let (link, stream) = (served.link.number, served.link.stream);
        while let Some(requests) = shared.session.requests(stream).filter(|_| !shared.is_finished)
            && let Some(request) = requests.pop_front()
        {
            let admitted = self.tables.read().unwrap_or_else(PoisonError::into_inner).admit(&request.head);
            let Some((permit, loan)) = admitted.filter(|_| self.given_up_count < SLOTS / 2) else {
                shared.session.give_back(stream, &request.head);
                continue;
            };
            let (id, offset, length) = (permit.id, permit.offset, permit.length);
            let is_own_limit = served.busy_bytes + length > LINK_BYTES_MAX;
            let is_behind = self.starved.front().is_some_and(|&first| first != link);
            if is_own_limit || is_behind || self.busy_bytes + length > BUSY_BYTES_MAX || self.free_slots.is_empty() {
                requests.push_front(request);
                return !is_own_limit;
            }
            let Some(buffer) = self.buffers.take(length) else {
                shared.session.give_back(stream, &request.head);
                continue;
            };
            self.starved.pop_front();
            served.busy_bytes += length;
            self.plan(Read { link, request: Some(request), start: reply_start(id, length), buffer, offset, length }, loan);
        }
        false
    }

    fn plan(&mut self, read: Read, loan: Arc<Loan>) {
        let slot = self.free_slots.pop().expect("a slot is free");
        let (index, length, is_direct) = (self.planned.len(), read.length as f64, 1.0);
        let header = [slot as f64, f64::from(Operation::Read as u8), f64::from(loan.fd), read.offset as f64, length, is_direct, 1.0];
        for (at, word) in header.into_iter().chain([-1.0 - index as f64, length]).enumerate() {
            self.driver.arena().store_submission(index * READ_WORDS + at, word);
        }
        self.planned.push(ForeignView { address: read.buffer.address(), length: read.length });
        self.busy_bytes += read.length;
        self.flights[slot] = Some((read, loan));
    }

    fn submit(&mut self) -> io::Result<()> {
        if !self.planned.is_empty() {
            // SAFETY: `flights` keeps each buffer until it is reported, and outlives the driver.
            unsafe { self.driver.submit(self.planned.len() * READ_WORDS, &self.planned) }.map_err(io::Error::other)?;
            self.planned.clear();
        }
        Ok(())
    }

    fn send_replies(&mut self, served: &mut Served, shared: &mut Shared) {
        let stream = served.link.stream;
        let is_gone = shared.session.requests(stream).is_none();
        while !is_gone && !served.replies.is_empty() && !shared.session.socket().is_blocked() {
            let is_loops_turn = shared.is_loop_writing || shared.is_finished;
            let count = if is_loops_turn { usize::from(shared.is_in_reply) } else { REPLIES_PER_WRITE };
            // SAFETY: a read becomes a reply after its completion.
            let parts = served.replies.iter().take(count).flat_map(|read| [&read.start[..], unsafe { read.buffer.bytes(read.length) }]);
            let mut pieces: Vec<_> = parts.map(IoSlice::new).collect();
            let mut pieces = pieces.as_mut_slice();
            IoSlice::advance_slices(&mut pieces, served.sent_bytes);
            let taken = if count == 0 { 0 } else { shared.session.try_write(stream, pieces) };
            if taken == 0 {
                break;
            }
            served.sent_bytes += taken;
            while served.replies.front().is_some_and(|read| read.start.len() + read.length <= served.sent_bytes)
                && let Some(read) = served.replies.pop_front()
            {
                served.sent_bytes -= read.start.len() + read.length;
                served.busy_bytes -= read.length;
                self.reports.count_read(read.length, read.request.as_ref().map(|request| request.came.elapsed()).unwrap_or_default());
                self.release(read);
            }
            shared.is_in_reply = served.sent_bytes > 0;
            if !shared.is_in_reply && shared.is_loop_writing {
                shared.session.announce_room(stream);
            }
        }
        if is_gone || (shared.is_finished && !shared.is_in_reply) {
            for read in served.replies.drain(..) {
                served.busy_bytes -= read.length;
                self.release(read);
            }
            if let Some(trailers) = shared.trailers.take() {
                shared.session.finish(stream, trailers);
            }
        }
    }
}
