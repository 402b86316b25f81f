//! Writes of checked fragments, at the places that the event loop has chosen.
//!
//! Invariant: the event loop has passed the fence before it asks for a write, and keeps the
//! descriptor open until the news name the write. Each write is reported once.

use crate::buffers::Buffer;
use crate::maps::Piece;
use crate::reports::Reports;
use crate::tables::Cipher;
use cfs_uring::{ForeignView, Operation, Reactor};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::os::fd::RawFd;

/// Where fragments go, one after the other.
pub struct Place {
    pub fd: RawFd,
    /// In the container.
    pub offset: u64,
    /// Where these bytes lie on a raw device. Empty if the descriptor is that of the container.
    pub pieces: VecDeque<Piece>,
    /// None: the container is plain.
    pub encrypt: Option<Cipher>,
}

pub struct Store {
    number: u32,
    /// Its first piece is the one under way.
    place: Place,
    fragments: Vec<Buffer>,
    written_bytes: usize,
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
            if !store.is_fit() || !store.encrypt() {
                reports.tell(|news| news.stored.push((store.number, libc::EIO)));
                continue;
            }
            self.free_slots.pop();
            self.write_piece(slot, store, reactor);
        }
    }

    fn write_piece(&mut self, slot: usize, store: Store, reactor: &mut Reactor) {
        let Piece { offset, length } = store.place.pieces[0];
        let views = cut(store.fragments.iter().map(Buffer::view), store.written_bytes..store.written_bytes + length);
        // SAFETY: `flights` keeps the buffers, and the event loop the descriptor.
        unsafe { reactor.transfer(slot, Operation::Write, store.place.fd, offset, &views) };
        self.flights.insert(slot, store);
    }

    pub fn end(&mut self, slot: usize, result: i64, reactor: &mut Reactor, reports: &Reports) {
        let mut store = self.flights.remove(&slot).expect("a completion belongs to a write in flight");
        let Piece { length, .. } = store.place.pieces.pop_front().expect("a write has a piece");
        let errno = match result {
            ..0 => -result as i32,
            _ if result == length as i64 => 0,
            _ => libc::EIO,
        };
        if errno == 0 && !store.place.pieces.is_empty() {
            store.written_bytes += length;
            return self.write_piece(slot, store, reactor);
        }
        let number = store.number;
        drop(store);
        self.free_slots.push(slot);
        reports.tell(|news| news.stored.push((number, errno)));
    }
}

/// A range of the bytes that the views have together.
fn cut(views: impl Iterator<Item = ForeignView>, range: Range<usize>) -> Vec<ForeignView> {
    let mut at = 0;
    let part_of = |view: ForeignView| {
        let (begin, end) = (range.start.saturating_sub(at), range.end.saturating_sub(at).min(view.length));
        at += view.length;
        (begin < end).then(|| ForeignView { address: view.address.wrapping_add(begin), length: end - begin })
    };
    views.filter_map(part_of).collect()
}

impl Store {
    pub fn new(number: u32, mut place: Place, fragments: Vec<Buffer>) -> Self {
        if place.pieces.is_empty() {
            place.pieces.push_back(Piece { offset: place.offset, length: fragments.iter().map(|fragment| fragment.length).sum() });
        }
        Self { number, place, fragments, written_bytes: 0 }
    }

    fn is_fit(&self) -> bool {
        let length = self.place.pieces.iter().try_fold(0usize, |sum, piece| sum.checked_add(piece.length).filter(|_| piece.length > 0));
        length == Some(self.fragments.iter().map(|fragment| fragment.length).sum())
    }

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
