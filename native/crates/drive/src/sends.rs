//! Zero-copy sends: the network card reads the encrypted records from the memory of the socket.
//!
//! A link goes back to plain sends for good when the kernel refuses one, or copies it after all.
//! That happens on one machine, and with cards that cannot gather.

use cfs_uring::Reactor;
use cfs_wire::{Lent, Socket};
use std::collections::BTreeMap;

/// Of about 256 KiB each.
const SPARE_COUNT_MAX: usize = 16;

#[derive(Default)]
pub struct Sends {
    /// With their links. The send buffer of each socket bounds them.
    flights: BTreeMap<u64, (u32, Lent)>,
    last_token: u64,
    pub spare: Vec<Vec<u8>>,
}

impl Sends {
    pub fn start(&mut self, link: u32, socket: &mut Socket, reactor: &mut Reactor) {
        let Some(lent) = socket.lend(|| self.spare.pop().unwrap_or_default()) else { return };
        self.last_token += 1;
        // SAFETY: `flights` keeps the bytes and the socket until the kernel releases them.
        unsafe { reactor.send(self.last_token, lent.fd(), lent.bytes()) };
        self.flights.insert(self.last_token, (link, lent));
    }

    pub fn get(&mut self, token: u64) -> &mut (u32, Lent) {
        self.flights.get_mut(&token).expect("a result belongs to a send in flight")
    }

    /// Returns the link.
    pub fn release(&mut self, token: u64) -> u32 {
        let (link, lent) = self.flights.remove(&token).expect("a send is released once");
        if self.spare.len() < SPARE_COUNT_MAX {
            self.spare.push(lent.into_memory());
        }
        link
    }
}
