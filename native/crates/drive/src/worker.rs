//! One drive thread: it takes turns on its links, checks pushed fragments, and reads and writes
//! containers through its own ring.
//!
//! Invariant: no lock is held while the kernel is asked for a transfer, because a drive can hang.

use crate::mailbox::Mailbox;
use crate::pushes::Check;
use crate::reads::{READ_SLOTS, Reads, Served};
use crate::service::Common;
use crate::stores::Stores;
use cfs_uring::{READABLE, Reactor, WRITABLE, Wake};
use cfs_wire::{Sends, Sockets};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A drive has one write of pushed fragments at a time.
const SLOTS: usize = READ_SLOTS + 128;
/// The token of the mailbox. Those of the sockets are the numbers of their links.
const LETTERS: u64 = 1 << 32;
/// So often a thread looks for old fragments and spare memory, while there is any memory.
const TIDY_TIME: Duration = Duration::from_millis(250);

/// It must not be dropped while its reactor is borrowing.
pub struct Worker {
    reactor: Reactor,
    links: BTreeMap<u32, Served>,
    /// The links that get a turn, with the events of their sockets.
    due: BTreeMap<u32, u32>,
    reads: Reads,
    checks: VecDeque<Check>,
    stores: Stores,
    sends: Sends,
    tidied: Instant,
    is_closing: bool,
    mailbox: Arc<Mailbox>,
    common: Arc<Common>,
}

impl Worker {
    /// Must be called on the thread that runs it.
    pub fn open(mailbox: Arc<Mailbox>, common: Arc<Common>) -> io::Result<Self> {
        Ok(Self {
            reactor: Reactor::open(SLOTS as u32, common.sockets == Sockets::Epoll)?,
            links: BTreeMap::new(),
            due: BTreeMap::new(),
            reads: Reads::new(Arc::clone(&common)),
            checks: VecDeque::new(),
            stores: Stores::new(READ_SLOTS..SLOTS),
            sends: Sends::new(common.sockets),
            tidied: Instant::now(),
            is_closing: false,
            mailbox,
            common,
        })
    }

    /// Returns without an error only when the kernel has none of its memory.
    pub fn run(&mut self) -> io::Result<()> {
        let mut wakes = Vec::new();
        while !self.is_closing || self.reactor.is_borrowing() {
            self.reactor.watch(LETTERS, self.mailbox.fd(), READABLE)?;
            let rest = self.sends.trim().or((!self.common.buffers.is_empty()).then_some(TIDY_TIME));
            let timeout = if self.checks.is_empty() { rest } else { Some(Duration::ZERO) };
            self.reactor.wait(timeout, &mut wakes)?;
            wakes.drain(..).for_each(|wake| self.note(wake));
            self.stores.start(&mut self.reactor, &self.common.reports);
            while let Some((link, events)) = self.due.pop_first() {
                // The drives work during the turn.
                self.reactor.submit()?;
                self.turn(link, events);
            }
            while let Some(&link) = self.reads.starved.front() {
                self.turn(link, 0);
                if self.reads.starved.front() == Some(&link) {
                    break;
                }
            }
            self.check()?;
            self.tidy();
        }
        Ok(())
    }

    fn note(&mut self, wake: Wake) {
        let (link, events) = match wake {
            Wake::Ready { token: LETTERS, .. } => return self.read_letters(),
            Wake::Ready { token, events } => (Some(token as u32), events),
            Wake::Transferred { slot: slot @ ..READ_SLOTS, result } => {
                (self.reads.advance(slot, result, &mut self.links, &mut self.reactor), 0)
            }
            Wake::Transferred { slot, result } => return self.stores.end(slot, result, &mut self.reactor, &self.common.reports),
            Wake::Send { token, step } => {
                let link = self.sends.link_of(token);
                let mut guard = self.links.get(&link).map(|served| served.link.lock());
                let socket = guard.as_mut().and_then(|guard| guard.as_mut()).map(|shared| shared.session.socket_mut());
                (self.sends.note(token, step, socket).then_some(link), WRITABLE)
            }
        };
        if let Some(link) = link {
            *self.due.entry(link).or_default() |= events;
        }
    }

    fn read_letters(&mut self) {
        let letters = self.mailbox.take_letters();
        for link in letters.new_links {
            self.due.entry(link.number).or_default();
            self.links.insert(link.number, Served::new(link, &self.common));
        }
        for link in letters.touched {
            self.due.entry(link).or_default();
        }
        self.checks.extend(letters.checks);
        self.stores.waiting.extend(letters.stores);
        if letters.has_recall {
            self.reads.give_up_recalled(&mut self.links, &mut self.due);
        }
        self.is_closing |= letters.is_closing;
    }

    fn turn(&mut self, number: u32, events: u32) {
        let Some(served) = self.links.get_mut(&number) else { return };
        let link = Arc::clone(&served.link);
        let mut guard = link.lock();
        let Some(shared) = guard.as_mut() else {
            self.reactor.forget(number.into());
            return self.links.remove(&number).into_iter().for_each(|served| self.reads.forget(served));
        };
        // An error of the socket shows at the next read.
        shared.session.ready(events & READABLE != 0, events & WRITABLE != 0);
        self.reads.send_replies(served, shared);
        shared.session.offer_again(link.stream);
        while !shared.is_loop_due && !shared.session.has_event() && shared.session.receive() {}
        // The peer may have widened its window.
        self.reads.send_replies(served, shared);
        self.reads.plan(served, shared, &mut self.reactor);
        shared.session.flush();
        self.sends.start(number, shared.session.socket_mut(), &mut self.reactor);
        link.end_turn(shared, &mut self.reactor, &self.common.reports);
    }

    fn check(&mut self) -> io::Result<()> {
        if !self.checks.is_empty() {
            self.reactor.submit()?;
            self.common.pushes.check(&mut self.checks, &self.common.reports);
        }
        Ok(())
    }

    fn tidy(&mut self) {
        let now = Instant::now();
        if now.duration_since(self.tidied) >= TIDY_TIME {
            self.tidied = now;
            self.common.pushes.look(&self.common.reports);
            self.common.buffers.trim(now);
        }
    }
}
