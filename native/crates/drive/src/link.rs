//! A session that a thread drives, while the event loop remains its owner.
//!
//! The event loop goes on taking events, pinging and closing, under the lock of the link. Both
//! write to the served stream.
//! Invariants: their messages never mix. The thread receives nothing while the event loop has
//! events to take, which bounds these. After `close` no byte leaves, and no target is written.

use crate::lock;
use crate::mailbox::Mailbox;
use crate::reports::Reports;
use cfs_uring::{READABLE, Reactor, WRITABLE};
use cfs_wire::{Catcher, Event, Failure, Session};
use std::io::IoSlice;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

pub struct Link {
    pub number: u32,
    /// The served stream.
    pub(crate) stream: i32,
    mailbox: Arc<Mailbox>,
    /// None once closed.
    shared: Mutex<Option<Shared>>,
    /// It can be read while the thread holds the lock.
    is_closed: AtomicBool,
}

pub(crate) struct Shared {
    pub session: Session,
    /// The event loop was told of events, and has not taken all of them.
    pub is_loop_due: bool,
    /// The event loop has a message that is not written to its end. The thread begins no reply.
    pub is_loop_writing: bool,
    /// A reply of the thread is written in part.
    pub is_in_reply: bool,
    /// The event loop has ended the stream. The thread begins no reply.
    pub is_finished: bool,
    /// They wait for the end of a reply.
    pub trailers: Option<String>,
}

// SAFETY: nghttp2 keeps no state for a thread, and the lock lets one thread at a time use the
// session and its targets.
unsafe impl Send for Shared {}

impl Link {
    pub(crate) fn new(number: u32, mut session: Session, stream: i32, mailbox: Arc<Mailbox>, catcher: Box<dyn Catcher>) -> Self {
        session.sift_with(stream, Some(catcher));
        // The event loop is in the middle of its events.
        let shared = Shared { session, is_loop_due: true, is_loop_writing: false, is_in_reply: false, is_finished: false, trailers: None };
        Self { number, stream, mailbox, shared: Mutex::new(Some(shared)), is_closed: AtomicBool::new(false) }
    }

    /// `next_event` must follow a change, as it must without a thread.
    pub fn with<T: Default>(&self, work: impl FnOnce(&mut Session) -> T) -> T {
        self.lock().as_mut().map(|shared| work(&mut shared.session)).unwrap_or_default()
    }

    pub fn next_event(&self, scratch: &mut [u8]) -> Option<Event> {
        let mut guard = self.lock();
        let shared = guard.as_mut()?;
        let event = shared.session.next_event(scratch);
        shared.is_loop_due = event.is_some();
        drop(guard);
        if event.is_none() {
            self.touch();
        }
        event
    }

    /// The pieces are a whole message, or all that is left of one.
    pub fn write(&self, stream: i32, pieces: &mut [IoSlice]) -> usize {
        let total: usize = pieces.iter().map(|piece| piece.len()).sum();
        let taken = self.lock().as_mut().map_or(0, |shared| {
            let taken = if stream == self.stream && shared.is_in_reply { 0 } else { shared.session.write(stream, pieces) };
            if stream == self.stream {
                shared.is_loop_writing = taken < total;
            }
            taken
        });
        self.touch();
        taken
    }

    pub fn finish(&self, stream: i32, trailers: String) {
        let Some(shared) = &mut *self.lock() else { return };
        shared.is_finished |= stream == self.stream;
        if stream == self.stream && shared.is_in_reply { shared.trailers = Some(trailers) } else { shared.session.finish(stream, trailers) }
    }

    pub fn close(&self) {
        drop(self.lock().take());
        self.is_closed.store(true, Ordering::Relaxed);
        self.touch();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.is_closed.load(Ordering::Relaxed)
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<Shared>> {
        lock(&self.shared)
    }

    /// Ends a turn of the thread: either the socket or the event loop begins the next one.
    pub(crate) fn end_turn(&self, shared: &mut Shared, reactor: &mut Reactor, reports: &Reports) {
        let socket = shared.session.socket();
        let events = READABLE | if socket.is_full() { WRITABLE } else { 0 };
        let is_loop_next = shared.is_loop_due || shared.session.has_event();
        if let Err(error) = reactor.watch(self.number.into(), socket.fd(), if is_loop_next { 0 } else { events }) {
            shared.session.fail(Failure::Errno(error.raw_os_error().unwrap_or(libc::EIO)));
        }
        if !shared.is_loop_due && shared.session.has_event() {
            shared.is_loop_due = true;
            reports.tell(|news| news.links.push(self.number));
        }
    }

    fn touch(&self) {
        self.mailbox.post(|letters| letters.touched.push(self.number));
    }
}
