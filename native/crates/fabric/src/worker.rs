//! The thread of one end of a lane. Each step takes at most one job, and lets the provider work.
//!
//! Invariant: shm works only during the turn of this end (receiver.ts in packages/rpc says why).

use crate::endpoint::hold_library;
use crate::lane::{End, Job, Mailbox, News, Orders};
use crate::{Result, lock};
use std::mem::take;

/// A descriptor does not report every step while the provider connects.
const WATCHED_POLL_MS: i32 = 5;
const UNWATCHED_POLL_MS: i32 = 1;

pub(crate) struct Worker<'a> {
    end: &'a mut End,
    orders: &'a Mailbox<Orders>,
    news: &'a Mailbox<News>,
    takes_turns: bool,
    has_turn: bool,
}

impl<'a> Worker<'a> {
    pub fn new(end: &'a mut End, orders: &'a Mailbox<Orders>, news: &'a Mailbox<News>) -> Self {
        let takes_turns = end.endpoint().is_shm();
        Self { has_turn: !takes_turns || matches!(end, End::Reader(_)), takes_turns, end, orders, news }
    }

    pub fn run(mut self) -> Result<()> {
        // It stays here while the window is full.
        let mut job = None;
        loop {
            let mut orders = lock(&self.orders.content);
            if orders.is_closing {
                return Ok(());
            }
            job = job.or_else(|| orders.jobs.pop_front());
            self.has_turn |= take(&mut orders.gets_turn);
            let (retired_count, has_more) = (take(&mut orders.retired_count), !orders.jobs.is_empty());
            drop(orders);
            self.step(retired_count, &mut job)?;
            if job.is_some() || !has_more {
                self.wait();
            }
        }
    }

    fn step(&mut self, retired_count: usize, job: &mut Option<Job>) -> Result<()> {
        let _library = hold_library();
        if let End::Source(source) = self.end {
            (0..retired_count).for_each(|_| source.retire());
        }
        if let Some(next) = job
            && self.begin(next)?
        {
            *job = None;
        }
        if self.has_turn { self.progress() } else { Ok(()) }
    }

    /// False: the window is full.
    fn begin(&mut self, job: &Job) -> Result<bool> {
        match (&mut *self.end, job) {
            (End::Source(source), Job::Offer { pieces, is_lent, is_verified }) => {
                // SAFETY: the promise of `Lane::begin`. A lent piece stays registered a little
                // longer, but the provider gets no turn before it is retired here.
                let offer = unsafe {
                    let pieces: Vec<_> = pieces.iter().map(|&piece| &*piece).collect();
                    if *is_lent { source.lend(&pieces, *is_verified) } else { source.offer(&pieces) }
                }?;
                Ok(offer.map(|offer| self.news.post(|news| news.offers.push(offer))).is_some())
            }
            // SAFETY: the promise of `Lane::begin`.
            (End::Reader(reader), Job::Fetch { offer, target }) => unsafe { reader.fetch(offer, *target) }.map(|()| true),
            _ => Err("the endpoint has the other direction".into()),
        }
    }

    fn progress(&mut self) -> Result<()> {
        let (fetched_count, is_peer_next) = match self.end {
            End::Source(source) => source.progress().map(|()| (0, true))?,
            // The peer may still be connecting.
            End::Reader(reader) if self.takes_turns && reader.is_idle() => return Ok(()),
            End::Reader(reader) => (reader.progress()?, !reader.is_idle()),
        };
        self.has_turn = !(self.takes_turns && is_peer_next);
        if fetched_count > 0 || !self.has_turn {
            self.news.post(|news| {
                news.fetched_count += fetched_count;
                news.has_turn_ended |= !self.has_turn;
            });
        }
        Ok(())
    }

    /// It can return early. It polls only during a transfer.
    fn wait(&self) {
        let is_idle = match &*self.end {
            End::Source(source) => source.is_idle(),
            End::Reader(reader) => reader.is_idle(),
        };
        let descriptor = self.end.endpoint().descriptor().filter(|_| !self.takes_turns);
        let timeout_ms = if is_idle || self.takes_turns { -1 } else { descriptor.map_or(UNWATCHED_POLL_MS, |_| WATCHED_POLL_MS) };
        let mut watched =
            [self.orders.signal.fd(), descriptor.unwrap_or(-1)].map(|fd| libc::pollfd { fd, events: libc::POLLIN, revents: 0 });
        // SAFETY: the kernel writes only to the array, and skips a negative descriptor.
        unsafe { libc::poll(watched.as_mut_ptr(), watched.len() as libc::nfds_t, timeout_ms) };
        if watched[0].revents != 0 {
            self.orders.signal.clear();
        }
    }
}
