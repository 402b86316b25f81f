//! Writes of checked fragments, at the places that the event loop has chosen.
//!
//! Invariant: the event loop has passed the fence before it asks for a write, and keeps the
//! descriptor open until the news name the write. Each write is reported once.

use crate::buffers::Buffer;
use crate::reports::Reports;
use crate::tables::Cipher;
use cfs_uring::{Operation, Reactor};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::os::fd::RawFd;

/// Where fragments go, one after the other.
pub struct Place {
    pub fd: RawFd,
    pub offset: u64,
    /// None: the container is plain.
    pub encrypt: Option<Cipher>,
}

pub struct Store {
    pub number: u32,
    pub place: Place,
    pub fragments: Vec<Buffer>,
}

/// They have slots of their own, so reads that hang keep no write out.
pub struct Stores {
    pub waiting: VecDeque<Store>,
    flights: BTreeMap<usize, Store>,
    free_slots: Vec<usize>,
}

impl Stores {
    pub fn new(slots: Range<usize>) -> Self {
        Self { waiting: VecDeque::new(), flights: BTreeMap::new(), free_slots: slots.collect() }
    }

    pub fn start(&mut self, reactor: &mut Reactor, reports: &Reports) {
        while let Some(&slot) = self.free_slots.last()
            && let Some(mut store) = self.waiting.pop_front()
        {
            if !store.encrypt() {
                reports.tell(|news| news.stored.push((store.number, libc::EIO)));
                continue;
            }
            let views: Vec<_> = store.fragments.iter().map(Buffer::view).collect();
            // SAFETY: `flights` keeps the buffers, and the event loop the descriptor.
            unsafe { reactor.transfer(slot, Operation::Write, store.place.fd, store.place.offset, &views) };
            self.free_slots.pop();
            self.flights.insert(slot, store);
        }
    }

    pub fn end(&mut self, slot: usize, result: i64, reports: &Reports) {
        let Store { number, fragments, .. } = self.flights.remove(&slot).expect("a completion belongs to a write in flight");
        self.free_slots.push(slot);
        let length: usize = fragments.iter().map(|fragment| fragment.length).sum();
        drop(fragments);
        let errno = match result {
            ..0 => -result as i32,
            _ if result == length as i64 => 0,
            _ => libc::EIO,
        };
        reports.tell(|news| news.stored.push((number, errno)));
    }
}

impl Store {
    /// In place: nobody needs the plain bytes again.
    fn encrypt(&mut self) -> bool {
        let (Some(encrypt), mut offset) = (&self.place.encrypt, self.place.offset) else { return true };
        self.fragments.iter_mut().all(|fragment| {
            offset += fragment.length as u64;
            let begin = offset - fragment.length as u64;
            encrypt(fragment.bytes_mut(), begin)
        })
    }
}
