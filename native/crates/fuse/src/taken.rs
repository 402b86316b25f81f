//! Copies of the READs that native code has taken from their slots. They lie in the region, so the
//! next worker finds them. A copy stays after its answer: the kernel tells which ones still wait.
use crate::region::{HEAD_BYTES, Region, TAKEN_COUNT};

#[derive(Default)]
pub struct Taken {
    /// The number of the request in each place. 0: the place is free.
    uniques: Vec<u64>,
}

/// Requests and replies have it at the same offset.
fn unique_of(message: &[u8]) -> u64 {
    message.get(8..).and_then(<[u8]>::first_chunk).map_or(0, |bytes| u64::from_ne_bytes(*bytes))
}

impl Taken {
    pub fn is_full(&self) -> bool {
        self.uniques.len() == TAKEN_COUNT && !self.uniques.contains(&0)
    }

    pub fn add(&mut self, region: &Region, request: &[u8; HEAD_BYTES]) {
        let place = self.uniques.iter().position(|unique| *unique == 0).unwrap_or(self.uniques.len());
        let Some(address) = region.at(region.layout.taken_offset + place * HEAD_BYTES, HEAD_BYTES) else { return };
        self.uniques.resize(self.uniques.len().max(place + 1), 0);
        self.uniques[place] = unique_of(request);
        // SAFETY: `at` proved that the bytes are inside the region. The number is stored last, so a
        // process that ends here leaves no half of a request that waits.
        unsafe {
            address.copy_from_nonoverlapping(request.as_ptr(), 8);
            address.add(16).copy_from_nonoverlapping(request[16..].as_ptr(), HEAD_BYTES - 16);
            std::sync::atomic::compiler_fence(std::sync::atomic::Ordering::SeqCst);
            address.add(8).cast::<u64>().write_unaligned(unique_of(request));
        }
    }

    /// The request is answered, or in a slot again.
    pub fn remove(&mut self, message: &[u8]) {
        let wanted = unique_of(message);
        if let Some(unique) = self.uniques.iter_mut().find(|unique| **unique == wanted) {
            *unique = 0;
        }
    }
}
