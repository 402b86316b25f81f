//! The receiving end. It fetches offered payloads straight into the buffers of its caller.
//!
//! Invariant: payloads finish in the order of their offers. A payload counts as finished when its
//! buffer is not registered any more, and its proof is right.

use crate::Result;
use crate::endpoint::{Endpoint, Region};
use crate::offer::Offer;
use crate::proof::Prover;
use std::collections::VecDeque;
use std::ptr;

struct Fetch {
    offer: Offer,
    target: *mut [u8],
    region: Region,
    begun_spans: usize,
    begun_bytes: usize,
    finished_spans: usize,
}

// The fields are dropped in this order.
pub struct Reader {
    fetches: VecDeque<Fetch>,
    endpoint: Endpoint,
    prover: Prover,
    oldest_id: usize,
}

impl Reader {
    pub fn new(endpoint: Endpoint, prover: Prover) -> Self {
        Self { fetches: VecDeque::new(), endpoint, prover, oldest_id: 1 }
    }

    pub fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.fetches.is_empty()
    }

    /// Queues a payload for the next `progress`.
    ///
    /// # Safety
    /// `target` stays in place and unused until the payload has finished, or the reader is dropped.
    pub unsafe fn fetch(&mut self, offer: &[u8], target: *mut [u8]) -> Result<()> {
        let offer = Offer::decode(offer, target.len()).ok_or("an offer is malformed")?;
        // SAFETY: the caller keeps the target for as long as the region lives.
        let region = unsafe { self.endpoint.register(target, false) }?;
        self.fetches.push_back(Fetch { offer, target, region, begun_spans: 0, begun_bytes: 0, finished_spans: 0 });
        Ok(())
    }

    /// Returns how many payloads have finished since the last call.
    pub fn progress(&mut self) -> Result<u32> {
        self.begin_reads()?;
        self.endpoint.progress(|id| {
            if let Some(fetch) = self.fetches.get_mut(id.wrapping_sub(self.oldest_id)) {
                fetch.finished_spans += 1;
            }
        })?;
        let count = self.fetches.iter().take_while(|fetch| fetch.finished_spans == fetch.offer.spans.len()).count();
        self.oldest_id += count;
        for Fetch { offer, target, region, .. } in self.fetches.drain(..count) {
            drop(region);
            // SAFETY: the caller of `fetch` keeps the target, and the provider has finished with
            // it.
            self.prover.open(unsafe { &mut *target }, offer.proof)?;
        }
        Ok(count as u32)
    }

    fn begin_reads(&mut self) -> Result<()> {
        for (id, fetch) in (self.oldest_id..).zip(&mut self.fetches) {
            while let Some(span) = fetch.offer.spans.get(fetch.begun_spans) {
                let part = ptr::slice_from_raw_parts_mut(fetch.target.cast::<u8>().wrapping_add(fetch.begun_bytes), span.length);
                // SAFETY: `Offer::decode` has checked that the spans fill exactly the target.
                if !unsafe { self.endpoint.read(part, &fetch.region, span.address, span.key, id) }? {
                    return Ok(());
                }
                fetch.begun_spans += 1;
                fetch.begun_bytes += span.length;
            }
        }
        Ok(())
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        // SAFETY: only the fields are dropped afterwards.
        unsafe { self.endpoint.stop() }
    }
}
