//! Zero-copy sends: the network card reads the encrypted records from the memory of the socket.
//!
//! A link goes back to plain sends for good when the kernel refuses one, or copies it after all.
//! That happens on one machine, and with cards that cannot gather.
//! Invariant: memory that the kernel may still send is never used again.

use crate::socket::{Lent, Socket};
use cfs_uring::{Reactor, Sending};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Of about 256 KiB each.
const SPARE_COUNT_MAX: usize = 16;
/// So often one of them is freed.
const SPARE_TIME: Duration = Duration::from_millis(250);

/// Tests choose the ways that this machine would not take.
#[derive(Clone, Copy, PartialEq)]
pub enum Sockets {
    Best,
    /// Epoll, and plain sends.
    Epoll,
    /// Also if the kernel copies them.
    ZeroCopy,
}

/// The sends of one thread.
pub struct Sends {
    sockets: Sockets,
    /// With their links. The send buffer of each socket bounds them.
    flights: BTreeMap<u64, (u32, Lent)>,
    last_token: u64,
    spare: Vec<Vec<u8>>,
    trimmed: Instant,
}

impl Sends {
    pub fn new(sockets: Sockets) -> Self {
        Self { sockets, flights: BTreeMap::new(), last_token: 0, spare: Vec::new(), trimmed: Instant::now() }
    }

    /// It must end each turn on a socket that is lending.
    pub fn start(&mut self, link: u32, socket: &mut Socket, reactor: &mut Reactor) {
        let Some(lent) = socket.lend(|| self.spare.pop().unwrap_or_default()) else { return };
        self.last_token += 1;
        // SAFETY: `flights` keeps the bytes and the socket until the kernel releases them.
        unsafe { reactor.send(self.last_token, lent.fd(), lent.bytes()) };
        self.flights.insert(self.last_token, (link, lent));
    }

    pub fn link_of(&self, token: u64) -> u32 {
        self.flights[&token].0
    }

    /// `socket` is None if the link has closed. True: the socket counts as writable now.
    pub fn note(&mut self, token: u64, step: Sending, socket: Option<&mut Socket>) -> bool {
        match step {
            Sending::Sent { result } => {
                let (_, lent) = self.flights.get_mut(&token).expect("a result belongs to a send in flight");
                lent.close();
                socket.map(|socket| socket.take_back(lent, result.max(0) as usize)).is_some()
            }
            Sending::Released { was_copied } => {
                let (_, lent) = self.flights.remove(&token).expect("a send is released once");
                if self.spare.len() < SPARE_COUNT_MAX {
                    self.spare.push(lent.into_memory());
                }
                socket.filter(|_| was_copied && self.sockets == Sockets::Best).map(|socket| socket.set_lending(false)).is_some()
            }
        }
    }

    /// Frees spare memory bit by bit. Returns when the next call is due.
    pub fn trim(&mut self) -> Option<Duration> {
        if !self.spare.is_empty() && self.trimmed.elapsed() >= SPARE_TIME {
            self.trimmed = Instant::now();
            self.spare.pop();
        }
        (!self.spare.is_empty()).then_some(SPARE_TIME)
    }
}

impl Drop for Sends {
    /// The kernel repeats a send to a silent peer for minutes, with whatever its memory holds then.
    fn drop(&mut self) {
        std::mem::take(&mut self.flights).into_values().for_each(|(_, lent)| std::mem::forget(lent.into_memory()));
    }
}
