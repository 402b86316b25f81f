//! The sending end. It makes payloads readable for one peer.
//!
//! On a network it copies each payload into its window, which is a ring of registered memory.
//! Invariant: the window holds only bytes for this peer, and with a key never a byte in clear.
//! Why a copy: providers go on with a read after its region has closed. A peer that reports a read
//! as finished too early would get whatever the buffer holds next.

use crate::endpoint::{Endpoint, Region};
use crate::offer::{Offer, SPANS_MAX, Span};
use crate::proof::{NO_PROOF, Prover, checksum};
use crate::window::Window;
use crate::{Result, lock};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Mutex;

/// Encryption works in place, and a device can read the window at any time. So it happens in one of
/// these. There are only as many as sources have encrypted at the same time.
static SCRATCHES: Mutex<Vec<Vec<u8>>> = Mutex::new(Vec::new());

enum Place {
    Window(Range<usize>),
    Lent { _regions: Vec<Region> },
}

// The fields are dropped in this order.
pub struct Source {
    offered: VecDeque<Place>,
    region: Region,
    endpoint: Endpoint,
    window: Window,
    prover: Prover,
}

impl Source {
    pub fn new(endpoint: Endpoint, prover: Prover, window_bytes: usize) -> Result<Self> {
        let mut window = Window::new(window_bytes)?;
        // SAFETY: the window is dropped after the region.
        let region = unsafe { endpoint.register(window.bytes(), true) }?;
        Ok(Self { offered: VecDeque::new(), region, endpoint, window, prover })
    }

    pub fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.offered.is_empty()
    }

    /// Copies a payload into the window, and returns its offer. None: the window is full.
    pub fn offer(&mut self, pieces: &[&[u8]]) -> Result<Option<Vec<u8>>> {
        let length = pieces.iter().map(|piece| piece.len()).sum();
        let Some(begin) = self.free_place(length) else { return Ok(None) };
        let target = &mut self.window.bytes()[begin..begin + length];
        let proof = if self.prover.encrypts() {
            let mut scratch = lock(&SCRATCHES).pop().unwrap_or_default();
            scratch.clear();
            scratch.reserve_exact(length);
            pieces.iter().for_each(|piece| scratch.extend_from_slice(piece));
            let proof = self.prover.seal(&mut scratch).inspect(|_| target.copy_from_slice(&scratch));
            lock(&SCRATCHES).push(scratch);
            proof
        } else {
            let mut at = 0;
            for piece in pieces {
                target[at..at + piece.len()].copy_from_slice(piece);
                at += piece.len();
            }
            self.prover.seal(target)
        }?;
        self.offered.push_back(Place::Window(begin..begin + length));
        let span = Span { address: self.region.base + begin as u64, key: self.region.key, length };
        Ok(Some(Offer { proof, spans: vec![span] }.encode()))
    }

    /// Offers a payload where it lies, if it can. This is for a peer that may read the whole
    /// process anyway. `is_verified`: the peer has checksums of its own for this payload.
    ///
    /// # Safety
    /// The pieces stay in place until their offer is retired, or the source is dropped.
    pub unsafe fn lend(&mut self, pieces: &[&[u8]], is_verified: bool) -> Result<Option<Vec<u8>>> {
        if pieces.len() > SPANS_MAX || self.prover.encrypts() {
            return self.offer(pieces);
        }
        let (mut regions, mut spans) = (Vec::new(), Vec::new());
        for &piece in pieces.iter().filter(|piece| !piece.is_empty()) {
            // SAFETY: the caller keeps the piece for as long as the region lives.
            let region = unsafe { self.endpoint.register(piece, true) }?;
            spans.push(Span { address: region.base, key: region.key, length: piece.len() });
            regions.push(region);
        }
        self.offered.push_back(Place::Lent { _regions: regions });
        Ok(Some(Offer { proof: if is_verified { NO_PROOF } else { checksum(pieces) }, spans }.encode()))
    }

    /// Ends the oldest offer.
    pub fn retire(&mut self) {
        self.offered.pop_front();
    }

    /// Providers without hardware answer reads only during this call.
    pub fn progress(&self) -> Result<()> {
        self.endpoint.progress(drop)
    }

    /// An empty window begins at its start again, so a light load touches few pages.
    fn free_place(&self, length: usize) -> Option<usize> {
        let mut used = self.offered.iter().filter_map(|place| if let Place::Window(range) = place { Some(range) } else { None });
        let Some(oldest) = used.next() else { return (length <= self.window.len()).then_some(0) };
        let newest = used.next_back().unwrap_or(oldest);
        if newest.start < oldest.start {
            return (newest.end + length <= oldest.start).then_some(newest.end);
        }
        if newest.end + length <= self.window.len() { Some(newest.end) } else { (length <= oldest.start).then_some(0) }
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        lock(&SCRATCHES).pop();
        // SAFETY: only the fields are dropped afterwards.
        unsafe { self.endpoint.stop() }
    }
}
