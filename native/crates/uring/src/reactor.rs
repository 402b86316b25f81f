//! All that one thread waits for: transfers of files, sockets that are ready, and zero-copy sends.
//!
//! One call of the kernel submits and waits. Before Linux 6.15 a thread that sleeps in a ring
//! counts as waiting for a drive, and an idle machine would look busy. There epoll watches the
//! sockets and the ring. Without io_uring there is only epoll, and no transfer or send.
//! Invariants: a transfer is reported once, when the kernel has let go of its memory. A watched
//! descriptor may be reported without a reason, so it must not block.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::CStr;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::time::Duration;

use io_uring::{EnterFlags, IoUring, cqueue, opcode, squeue, types};

use crate::flight::{Flight, ForeignView, Operation, Step};
use crate::passthrough::Passthrough;
use crate::ring::set_up;
use crate::signal::Signal;

/// Also stands for errors and for the end of a socket.
pub const READABLE: u32 = libc::EPOLLIN as u32;
/// A socket takes bytes again.
pub const WRITABLE: u32 = libc::EPOLLOUT as u32;

/// The low bits of the user data of a request. The others are its slot or token.
const KIND_BITS: u32 = 3;
const TRANSFER: u64 = 0;
const SEND: u64 = 1;
const REMOVAL: u64 = 2;
const POLLS: [(u64, u32); 2] = [(3, READABLE), (4, WRITABLE)];
const FILE: u64 = 5;
const RING_TOKEN: u64 = u64::MAX;
/// The ring of `Passthrough` is watched like a socket.
const PASSTHROUGH_TOKEN: u64 = u64::MAX >> KIND_BITS;
/// `IORING_SEND_ZC_REPORT_USAGE`. A notification is then negative if the kernel has copied.
const REPORT_USAGE: u16 = 1 << 3;

/// What has happened. Results are bytes, or a negative errno.
#[derive(Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Wake {
    /// A transfer has ended. Only a read at the end of its file is short. An open and a close end
    /// in this way too.
    Transferred { slot: usize, result: i64 },
    /// A watched descriptor is `READABLE` or `WRITABLE`.
    Ready { token: u64, events: u32 },
    /// A zero-copy send has taken a step.
    Send { token: u64, step: Sending },
}

/// The two steps of a zero-copy send.
#[derive(Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Sending {
    /// The socket has taken bytes. The kernel keeps their memory until `Released`.
    Sent { result: i32 },
    /// The kernel needs the memory no more.
    Released { was_copied: bool },
}

/// See the module. It must stay on the thread that made it. Tokens are below 2^61 - 1.
pub struct Reactor {
    ring: Option<IoUring>,
    /// With the signal of the ring. None: the ring watches the sockets.
    epoll: Option<(OwnedFd, Signal)>,
    flights: Box<[Flight]>,
    passthrough: Passthrough,
    /// Transfers and sends whose memory the kernel may use, and opens and closes.
    borrowed_count: usize,
    queued: VecDeque<squeue::Entry>,
    /// The events that the kernel looks for.
    watched: BTreeMap<u64, u32>,
}

impl Reactor {
    /// For `slots` transfers at a time. It needs io_uring, also with `prefers_epoll`.
    pub fn open(slots: u32, prefers_epoll: bool) -> io::Result<Self> {
        let (ring, _) = set_up(slots)?;
        // As in ring.rs: requests to a drive that hangs must not hold all threads of the kernel.
        let _ = ring.submitter().register_iowq_max_workers(&mut [slots, 0]);
        let has_epoll = prefers_epoll || !ring.params().is_feature_no_iowait();
        Self::new(Some(ring), slots, has_epoll)
    }

    /// It only watches descriptors.
    pub fn without_ring() -> io::Result<Self> {
        Self::new(None, 0, true)
    }

    fn new(ring: Option<IoUring>, slots: u32, has_epoll: bool) -> io::Result<Self> {
        let mut epoll = None;
        if has_epoll {
            // SAFETY: the call makes a new descriptor, which is ours alone.
            let (fd, signal) = (unsafe { OwnedFd::from_raw_fd(outcome(libc::epoll_create1(libc::EPOLL_CLOEXEC))?) }, Signal::new()?);
            if let Some(ring) = &ring {
                ring.submitter().register_eventfd(signal.fd())?;
                control(&fd, libc::EPOLL_CTL_ADD, signal.fd(), RING_TOKEN, READABLE)?;
            }
            epoll = Some((fd, signal));
        }
        let flights = (0..slots).map(|_| Flight::default()).collect();
        let passthrough = Passthrough::new(slots, None);
        Ok(Self { ring, epoll, flights, passthrough, borrowed_count: 0, queued: VecDeque::new(), watched: BTreeMap::new() })
    }

    /// Whether it takes transfers and sends.
    #[must_use]
    pub fn has_ring(&self) -> bool {
        self.ring.is_some()
    }

    /// Queues a read or a write of a direct file in a free slot.
    ///
    /// # Safety
    /// The views stay in place, and the descriptor stays open, until the slot is reported.
    pub unsafe fn transfer(&mut self, slot: usize, operation: Operation, fd: RawFd, offset: u64, views: &[ForeignView]) {
        assert!(!self.flights[slot].is_active() && operation.moves_bytes(), "a transfer moves bytes, in a free slot");
        self.flights[slot].begin(operation, fd, offset, views);
        self.borrowed_count += 1;
        self.queue_transfer(slot);
    }

    fn queue_transfer(&mut self, slot: usize) {
        let flight = &self.flights[slot];
        if !self.passthrough.start(slot as u32, flight) {
            self.queued.push_back(transfer_entry(flight).user_data((slot as u64) << KIND_BITS | TRANSFER));
        }
    }

    /// Queues an open in a free slot. Its result is the descriptor. Without `is_quick` a thread of
    /// the kernel does it: FUSE and NFS wait for their server, although the ring asks them not to.
    ///
    /// # Safety
    /// The name stays in place, and the folder stays open, until the slot is reported.
    pub unsafe fn open_file(&mut self, slot: usize, folder: RawFd, name: &CStr, flags: i32, is_quick: bool) {
        self.queue_for_file(slot, opcode::OpenAt::new(types::Fd(folder), name.as_ptr()).flags(flags).build(), is_quick);
    }

    /// Queues a close in a free slot. `open_file` explains `is_quick`.
    ///
    /// # Safety
    /// The descriptor has no other owner, and no transfer.
    pub unsafe fn close_file(&mut self, slot: usize, fd: RawFd, is_quick: bool) {
        self.queue_for_file(slot, opcode::Close::new(types::Fd(fd)).build(), is_quick);
    }

    fn queue_for_file(&mut self, slot: usize, entry: squeue::Entry, is_quick: bool) {
        assert!(!self.flights[slot].is_active(), "a file is opened and closed in a free slot");
        let flags = if is_quick { squeue::Flags::empty() } else { squeue::Flags::ASYNC };
        self.borrowed_count += 1;
        self.queued.push_back(entry.flags(flags).user_data((slot as u64) << KIND_BITS | FILE));
    }

    /// Queues a send without a copy. A kernel that has none reports an error in `Sent`.
    ///
    /// # Safety
    /// The bytes stay as they are until `Released`, and the socket stays open until `Sent`.
    pub unsafe fn send(&mut self, token: u64, fd: RawFd, bytes: &[u8]) {
        assert!(self.has_ring(), "a send needs a ring");
        let send = opcode::SendZc::new(types::Fd(fd), bytes.as_ptr(), bytes.len() as u32);
        let entry = send.flags(libc::MSG_WAITALL | libc::MSG_NOSIGNAL).zc_flags(REPORT_USAGE).build();
        self.borrowed_count += 1;
        self.queued.push_back(entry.user_data(token << KIND_BITS | SEND));
    }

    /// Asks for the next `Ready`. Call it again after each one.
    pub fn watch(&mut self, token: u64, fd: RawFd, events: u32) -> io::Result<()> {
        let watched = self.watched.entry(token).or_default();
        let Some((epoll, _)) = &self.epoll else {
            for (kind, event) in POLLS.into_iter().filter(|(_, event)| events & !*watched & event != 0) {
                self.queued.push_back(opcode::PollAdd::new(types::Fd(fd), event).build().user_data(token << KIND_BITS | kind));
            }
            *watched |= events;
            return Ok(());
        };
        // A descriptor without events is not watched at all, because epoll always reports errors.
        let operation = match (*watched, events) {
            (before, _) if before == events => return Ok(()),
            (0, _) => libc::EPOLL_CTL_ADD,
            (_, 0) => libc::EPOLL_CTL_DEL,
            _ => libc::EPOLL_CTL_MOD,
        };
        control(epoll, operation, fd, token, events).map(|()| *watched = events)
    }

    /// Call it when the descriptor was closed: a ring keeps its socket open until then.
    pub fn forget(&mut self, token: u64) {
        let watched = self.watched.remove(&token).filter(|_| self.epoll.is_none()).unwrap_or(0);
        for (kind, _) in POLLS.into_iter().filter(|(_, event)| watched & event != 0) {
            self.queued.push_back(opcode::PollRemove::new(token << KIND_BITS | kind).build().user_data(REMOVAL));
        }
    }

    /// Starts what is queued.
    pub fn submit(&mut self) -> io::Result<()> {
        self.passthrough.flush()?;
        while self.fill() > 0 && self.enter(0, EnterFlags::empty(), None)? {}
        Ok(())
    }

    /// Starts what is queued, and appends what has happened. It can return early with nothing.
    pub fn wait(&mut self, timeout: Option<Duration>, wakes: &mut Vec<Wake>) -> io::Result<()> {
        let timeout = if self.passthrough.flush()? { timeout } else { Some(Duration::ZERO) };
        if let Some(fd) = self.passthrough.poll_fd() {
            self.watch(PASSTHROUGH_TOKEN, fd, READABLE)?;
        }
        if self.epoll.is_some() {
            self.wait_by_epoll(timeout, wakes)?;
        } else {
            self.fill();
            self.enter(self.queued.is_empty().into(), EnterFlags::GETEVENTS | EnterFlags::NO_IOWAIT, timeout)?;
        }
        self.collect(wakes);
        if self.passthrough.has_ring() { self.collect_commands(wakes) } else { Ok(()) }
    }

    fn collect_commands(&mut self, wakes: &mut Vec<Wake>) -> io::Result<()> {
        wakes.retain(|wake| !matches!(wake, Wake::Ready { token: PASSTHROUGH_TOKEN, .. }));
        let mut results = Vec::new();
        let outcome = self.passthrough.collect(&mut results);
        results.into_iter().for_each(|(slot, result)| self.advance(slot as usize, result, wakes));
        outcome
    }

    fn wait_by_epoll(&mut self, timeout: Option<Duration>, wakes: &mut Vec<Wake>) -> io::Result<()> {
        self.submit()?;
        // The signal of a ring can miss deferred work (ring.rs).
        let is_due = self.has_work() || self.ring.as_mut().is_some_and(|ring| !ring.completion().is_empty());
        let timeout_ms = if is_due { 0 } else { timeout.map_or(-1, |timeout| timeout.as_millis() as i32) };
        let Some((epoll, signal)) = &self.epoll else { return Ok(()) };
        let mut events = [libc::epoll_event { events: 0, u64: 0 }; 64];
        // SAFETY: the kernel writes at most as many events as the array has.
        let count = match outcome(unsafe { libc::epoll_wait(epoll.as_raw_fd(), events.as_mut_ptr(), events.len() as i32, timeout_ms) }) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => 0,
            count => count? as usize,
        };
        for &libc::epoll_event { events, u64: token } in &events[..count] {
            if token == RING_TOKEN { signal.clear() } else { wakes.push(Wake::Ready { token, events: ready_events(events) }) }
        }
        if self.has_work() {
            self.enter(0, EnterFlags::GETEVENTS, None)?;
        }
        Ok(())
    }

    fn has_work(&mut self) -> bool {
        let Some(submission) = self.ring.as_mut().map(IoUring::submission) else { return false };
        submission.taskrun() || submission.cq_overflow() || !submission.is_empty()
    }

    /// Returns how many entries wait in the ring.
    fn fill(&mut self) -> usize {
        let Some(mut submission) = self.ring.as_mut().map(IoUring::submission) else { return 0 };
        // SAFETY: whoever has queued an entry keeps the memory that it points to.
        while self.queued.front().is_some_and(|entry| unsafe { submission.push(entry) }.is_ok()) {
            self.queued.pop_front();
        }
        submission.len()
    }

    /// False: the kernel is short of memory or of completion entries, or the wait has ended early.
    fn enter(&mut self, wanted: u32, flags: EnterFlags, timeout: Option<Duration>) -> io::Result<bool> {
        let Some(ring) = &mut self.ring else { return Ok(false) };
        let (count, time) = (ring.submission().len() as u32, timeout.map(types::Timespec::from));
        let arguments = time.as_ref().map(|time| types::SubmitArgs::new().timespec(time));
        let flags = if arguments.is_some() { flags | EnterFlags::EXT_ARG } else { flags };
        // SAFETY: as in `fill`, and the arguments outlive the call.
        match unsafe { ring.submitter().enter(count, wanted, flags.bits(), arguments.as_ref()) } {
            Err(error) if matches!(error.raw_os_error(), Some(libc::EINTR | libc::ETIME | libc::EAGAIN | libc::EBUSY)) => Ok(false),
            result => result.map(|_| true),
        }
    }

    fn collect(&mut self, wakes: &mut Vec<Wake>) {
        while let Some(entry) = self.ring.as_mut().and_then(|ring| ring.completion().next()) {
            let (token, result) = (entry.user_data() >> KIND_BITS, entry.result());
            match entry.user_data() & ((1 << KIND_BITS) - 1) {
                TRANSFER => self.advance(token as usize, result, wakes),
                FILE => {
                    self.borrowed_count -= 1;
                    wakes.push(Wake::Transferred { slot: token as usize, result: result.into() });
                }
                SEND => {
                    let is_notification = cqueue::notif(entry.flags());
                    if !is_notification {
                        wakes.push(Wake::Send { token, step: Sending::Sent { result } });
                    }
                    if is_notification || !cqueue::more(entry.flags()) {
                        self.borrowed_count -= 1;
                        wakes.push(Wake::Send { token, step: Sending::Released { was_copied: is_notification && result < 0 } });
                    }
                }
                kind => {
                    if let (Some((_, events)), Some(watched)) =
                        (POLLS.into_iter().find(|poll| poll.0 == kind), self.watched.get_mut(&token))
                    {
                        *watched &= !events;
                        wakes.push(Wake::Ready { token, events });
                    }
                }
            }
        }
    }

    fn advance(&mut self, slot: usize, result: i32, wakes: &mut Vec<Wake>) {
        let Step::Finished(result) = self.flights[slot].advance(result) else { return self.queue_transfer(slot) };
        self.flights[slot].release();
        self.borrowed_count -= 1;
        wakes.push(Wake::Transferred { slot, result });
    }

    /// Whether the kernel may still use memory of the owner. Until then both must stay.
    #[must_use]
    pub fn is_borrowing(&self) -> bool {
        self.borrowed_count > 0
    }
}

pub(crate) fn transfer_entry(flight: &Flight) -> squeue::Entry {
    let (fd, offset) = (types::Fd(flight.fd), flight.offset());
    match (flight.operation, flight.views()) {
        (Operation::Read, [view]) => opcode::Read::new(fd, view.iov_base.cast(), view.iov_len as u32).offset(offset).build(),
        (Operation::Read, views) => opcode::Readv::new(fd, views.as_ptr(), views.len() as u32).offset(offset).build(),
        (_, views) => {
            opcode::Writev::new(fd, views.as_ptr(), views.len() as u32).offset(offset).write_stream(flight.write_stream()).build()
        }
    }
}

fn ready_events(events: u32) -> u32 {
    events & WRITABLE | if events & !WRITABLE == 0 { 0 } else { READABLE }
}

fn control(epoll: &OwnedFd, operation: i32, fd: RawFd, token: u64, events: u32) -> io::Result<()> {
    // SAFETY: the kernel copies the event.
    outcome(unsafe { libc::epoll_ctl(epoll.as_raw_fd(), operation, fd, &mut libc::epoll_event { events, u64: token }) }).map(drop)
}

fn outcome(result: i32) -> io::Result<i32> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}
