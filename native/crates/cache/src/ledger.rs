//! The bytes in use, shared by all processes: a cell with the total, then one for each folder.
//!
//! A cell has four numbers of 64 bits, little-endian: used, pinned, moved, and their checksum.
//! A damaged cell counts as empty. Sweeps correct all errors, so nobody waits long for the lock.

use crate::system::locked;
use crc_fast::{CrcAlgorithm, checksum};
use std::fs::File;
use std::io::Result;
use std::os::unix::fs::FileExt;
use std::sync::Mutex;
use std::time::Duration;

const CELL_BYTES: usize = 32;
const LOCK_TRIES: usize = 400;
const LOCK_PAUSE: Duration = Duration::from_micros(200);
/// What writers may have reserved in one folder, or removed from it, in the moment of a count.
const UNDER_WAY_BYTES: i64 = 8 << 20;

#[derive(Clone, Copy, Default, PartialEq)]
pub struct Usage {
    pub used_bytes: i64,
    pub pinned_bytes: i64,
    /// The sum of all changes. It tells a sweep how far its count can be off.
    pub moved_bytes: i64,
}

fn decode(cell: &[u8]) -> Option<Usage> {
    let word = |index: usize| i64::from_le_bytes(cell.as_chunks().0[index]);
    let is_intact = word(3) as u64 == checksum(CrcAlgorithm::Crc64Nvme, &cell[..24]);
    is_intact.then(|| Usage { used_bytes: word(0), pinned_bytes: word(1), moved_bytes: word(2) })
}

pub struct Ledger {
    file: File,
    folder_count: usize,
    /// The last wait for the lock of the file was in vain, so its holder is probably stopped.
    is_lock_stuck: Mutex<bool>,
    /// For each folder: by how much its cell stayed above the last count.
    surplus_bytes: Mutex<Vec<i64>>,
}

impl Ledger {
    pub fn new(file: File, folder_count: usize) -> Self {
        Self { file, folder_count, is_lock_stuck: Mutex::new(false), surplus_bytes: Mutex::new(vec![0; folder_count]) }
    }

    pub fn total(&self) -> Usage {
        self.read(0)
    }

    pub fn folder(&self, folder: usize) -> Usage {
        self.read(folder + 1)
    }

    /// False, and no change, if the total would pass the limit.
    pub fn add(&self, folder: usize, used_bytes: i64, pinned_bytes: i64, limit_bytes: i64) -> Result<bool> {
        self.exclusively(|| {
            let total = self.total();
            if total.used_bytes + used_bytes > limit_bytes {
                return Ok(false);
            }
            for (cell, mut usage) in [(0, total), (folder + 1, self.folder(folder))] {
                usage.used_bytes = (usage.used_bytes + used_bytes).max(0);
                usage.pinned_bytes = (usage.pinned_bytes + pinned_bytes).max(0);
                usage.moved_bytes += used_bytes.abs().max(pinned_bytes.abs());
                self.write(cell, usage)?;
            }
            Ok(true)
        })
    }

    /// `counted` has the `moved_bytes` from before the count. Returns the size of the error.
    pub fn correct(&self, folder: usize, counted: Usage) -> Result<i64> {
        self.exclusively(|| {
            let old = self.folder(folder);
            let doubt_bytes = (old.moved_bytes - counted.moved_bytes).abs();
            let near = |noted: i64, seen: i64| noted.clamp(seen - doubt_bytes, seen + doubt_bytes);
            let seen_bytes = near(old.used_bytes, counted.used_bytes);
            // A file and its charge do not change at once. So a small surplus needs a second count.
            let mut surplus_bytes = locked(&self.surplus_bytes);
            surplus_bytes[folder] = (old.used_bytes - seen_bytes - surplus_bytes[folder]).clamp(0, UNDER_WAY_BYTES);
            let used_bytes = seen_bytes + surplus_bytes[folder];
            let new = Usage { used_bytes, pinned_bytes: near(old.pinned_bytes, counted.pinned_bytes), ..old };
            if new != old {
                self.write(folder + 1, new)?;
            }
            if new != old || folder == self.folder_count - 1 {
                self.sum_up()?;
            }
            Ok((used_bytes - old.used_bytes).abs())
        })
    }

    fn sum_up(&self) -> Result<()> {
        let mut cells = vec![0; self.folder_count * CELL_BYTES];
        let length = self.file.read_at(&mut cells, CELL_BYTES as u64)?;
        let mut total = Usage::default();
        for usage in cells[..length].chunks_exact(CELL_BYTES).filter_map(decode) {
            total.used_bytes += usage.used_bytes;
            total.pinned_bytes += usage.pinned_bytes;
        }
        if total == self.total() { Ok(()) } else { self.write(0, total) }
    }

    fn read(&self, cell: usize) -> Usage {
        let attempt = || {
            let mut bytes = [0; CELL_BYTES];
            self.file.read_exact_at(&mut bytes, (cell * CELL_BYTES) as u64).ok()?;
            decode(&bytes)
        };
        // A read without the lock can see half of a write.
        attempt().or_else(attempt).unwrap_or_default()
    }

    fn write(&self, cell: usize, usage: Usage) -> Result<()> {
        let mut words = [usage.used_bytes, usage.pinned_bytes, usage.moved_bytes, 0].map(i64::to_le_bytes);
        words[3] = checksum(CrcAlgorithm::Crc64Nvme, words[..3].as_flattened()).to_le_bytes();
        self.file.write_all_at(words.as_flattened(), (cell * CELL_BYTES) as u64)
    }

    fn exclusively<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let mut is_stuck = locked(&self.is_lock_stuck);
        let tries = if *is_stuck { 1 } else { LOCK_TRIES };
        *is_stuck = !(0..tries).any(|attempt| {
            if attempt > 0 {
                std::thread::sleep(LOCK_PAUSE);
            }
            self.file.try_lock().is_ok()
        });
        let result = work();
        self.file.unlock().and(result)
    }
}
