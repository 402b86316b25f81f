//! The last two misses of blocks that a full cache lacks. They decide what such a block may evict.
//!
//! The table is a file, so it outlives a process and takes none of its memory. An entry has 128
//! bits: a fingerprint (24), the page of the first miss (8), and two times in milliseconds (48
//! each).

use crate::format::{Id, random};
use crate::system::PAGE_BYTES;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;

/// Any new block may replace one that has been idle for this long.
pub const ABANDONED_MS: u64 = 24 * 3_600_000;
/// A second miss evicts only what has been idle for this long, and for this many times its
/// distance.
const IDLE_MS_MIN: u64 = 300_000;
const IDLE_FACTOR: u64 = 8;
/// Reads of different parts of a block within this time are one miss.
const VISIT_MS: u64 = 60_000;
const WAYS: usize = 16;
const BUCKET_BYTES: u64 = 16 * WAYS as u64;
const TIME_MASK: u64 = (1 << 48) - 1;

pub struct Ghosts {
    file: File,
    bucket_count: u64,
}

impl Ghosts {
    pub fn new(file: File, cache_bytes: u64) -> Self {
        let table_bytes = (cache_bytes / 2048).clamp(64 << 10, 1 << 30);
        if file.metadata().is_ok_and(|status| status.len() > table_bytes) {
            // The cache was larger before. A disk that refuses this takes no blocks either.
            let _ = file.set_len(0);
        }
        Self { file, bucket_count: table_bytes / BUCKET_BYTES }
    }

    /// Returns the cutoff: the block may evict what was last used before this time.
    pub fn note_miss(&self, id: Id, range: &Range<usize>, now_ms: u64) -> u64 {
        let start = (id.0 >> 32) as u64 % self.bucket_count * BUCKET_BYTES;
        let mut bucket = [[0; 16]; WAYS];
        // What cannot be read or written is forgotten, which only delays an admission.
        let _ = self.file.read_at(bucket.as_flattened_mut(), start);
        let entries = bucket.map(u128::from_le_bytes);
        let fingerprint = id.0 >> 104;
        let store = |way: usize, page: usize, previous_ms: u64| {
            let entry = fingerprint << 104 | (page as u128) << 96 | u128::from(previous_ms) << 48 | u128::from(now_ms);
            let _ = self.file.write_all_at(&entry.to_le_bytes(), start + 16 * way as u64);
        };
        let Some(way) = entries.iter().position(|entry| entry >> 104 == fingerprint) else {
            // The oldest of a few: with the oldest of all, a loop beyond the table would leave no
            // trace.
            let older = || (0..3).map(|_| random() as usize % WAYS).min_by_key(|&way| entries[way] as u64 & TIME_MASK);
            store(entries.iter().position(|&entry| entry == 0).or_else(older).unwrap_or(0), range.start / PAGE_BYTES, 0);
            return now_ms.saturating_sub(ABANDONED_MS);
        };
        let page = usize::from((entries[way] >> 96) as u8);
        let last_ms = entries[way] as u64 & TIME_MASK;
        let previous_ms = (entries[way] >> 48) as u64 & TIME_MASK;
        let distance_ms = now_ms.abs_diff(last_ms);
        if distance_ms < VISIT_MS && !range.contains(&(page * PAGE_BYTES)) {
            return 0;
        }
        store(way, page, last_ms);
        // Three misses span a whole pass of a loop in any order. What it has not used is no part of
        // it.
        previous_ms.min(now_ms).max(now_ms.saturating_sub((distance_ms * IDLE_FACTOR).max(IDLE_MS_MIN)))
    }
}
