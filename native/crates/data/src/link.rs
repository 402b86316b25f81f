//! A connection that a data thread drives, while the event loop remains its owner.
//!
//! The thread alone reads and writes the "Blocks" stream. It passes all other events on, so the
//! event loop still pings and closes, under the lock of the link.
//! Invariant: after `close` no byte leaves, and no target is written.

use crate::lock;
use crate::mailbox::{Letter, Mailbox};
use crate::reports::Reports;
use cfs_wire::{Event, Failure, Session};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

/// A node sends a few in the life of a connection, and one for each ping.
const EVENTS_MAX: usize = 256;

pub struct Link {
    pub number: u32,
    pub(crate) stream: i32,
    mailbox: Arc<Mailbox>,
    reports: Arc<Reports>,
    /// None once closed.
    driven: Mutex<Option<Driven>>,
    /// They have a lock of their own, because a turn of the thread can take a millisecond.
    events: Mutex<VecDeque<Event>>,
    has_ended: AtomicBool,
}

pub(crate) struct Driven {
    pub session: Session,
}

// SAFETY: nghttp2 keeps no state for a thread, and the lock lets one thread at a time use the
// session and its target.
unsafe impl Send for Driven {}

impl Link {
    pub(crate) fn new(number: u32, mut session: Session, stream: i32, mailbox: Arc<Mailbox>, reports: Arc<Reports>) -> Self {
        session.set_reading(stream, true);
        let driven = Mutex::new(Some(Driven { session }));
        Self { number, stream, mailbox, reports, driven, events: Mutex::default(), has_ended: AtomicBool::new(false) }
    }

    /// `work` must not read, write or aim.
    pub fn with<T: Default>(&self, work: impl FnOnce(&mut Session) -> T) -> T {
        let result = self.lock().as_mut().map(|driven| work(&mut driven.session)).unwrap_or_default();
        self.mailbox.post(Letter::Touched(self.number));
        result
    }

    pub fn next_event(&self) -> Option<Event> {
        lock(&self.events).pop_front()
    }

    /// The thread then reports the transfers of the link as dropped.
    pub fn close(&self) {
        self.drop_session(&mut self.lock());
        lock(&self.events).clear();
        self.mailbox.post(Letter::Touched(self.number));
    }

    /// Closes, and the owner gets a Lost event.
    pub(crate) fn cut(&self) {
        self.close();
        self.pass_on(Event::Lost(Failure::Ended));
    }

    /// It takes no more transfers.
    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<Driven>> {
        lock(&self.driven)
    }

    pub(crate) fn drop_session(&self, driven: &mut Option<Driven>) {
        self.end();
        *driven = None;
    }

    /// False: the peer sends more events than the event loop takes.
    pub(crate) fn pass_on(&self, event: Event) -> bool {
        let mut events = lock(&self.events);
        events.push_back(event);
        let count = events.len();
        drop(events);
        self.reports.tell(|news| news.links.push(self.number));
        count < EVENTS_MAX
    }
}
