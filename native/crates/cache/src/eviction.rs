//! Keeps the cache within its size and the reserve of its disk. Victims come from samples of
//! folders.
//!
//! Invariant: a file goes only under an exclusive lock, and only if it has no second link. So an
//! open whole file and a pinned file stay.

use crate::directory::{Directory, is_pinned};
use crate::format::{Id, Kind, parse_name, random};
use crate::system::{disk_of, found, last_use_ms, locked};
use std::fs::{self, File, ReadDir};
use std::io::Result;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// The cutoff that spares nothing.
pub const ANY_TIME: u64 = u64::MAX;
const SAMPLE_FILES: usize = 256;
const SAMPLE_TIME: Duration = Duration::from_millis(200);
const EVICTION_TIME: Duration = Duration::from_millis(500);
const STEPS_MIN: usize = 8;
const RESERVE_BYTES_MAX: u64 = 20 << 30;
const RESERVE_INODES_MAX: u64 = 100_000;

#[derive(Clone, Copy)]
struct Victim {
    id: Id,
    kind: Kind,
    used_ms: u64,
}

pub struct Victims {
    /// The oldest quarter of the last sample, with the oldest at the end.
    oldest: Vec<Victim>,
    folder: usize,
    listing: Option<ReadDir>,
    /// After a sample without a victim, this many searches take no new one.
    pause_count: usize,
}

impl Victims {
    pub fn new() -> Self {
        Self { oldest: Vec::new(), folder: random() as u32 as usize, listing: None, pause_count: 0 }
    }
}

/// Steps until the time is up. A few come in any case, so that one stall does not end the work.
fn steps_for(time: Duration) -> impl Iterator<Item = usize> {
    let start = Instant::now();
    (0..).take_while(move |&step| step < STEPS_MIN || start.elapsed() < time)
}

impl Directory {
    /// The rest is for what grows between two sweeps: the ghosts, the ledger, and folders.
    fn limit_bytes(&self) -> i64 {
        self.size_bytes - self.size_bytes / 256 - (128 << 10)
    }

    /// Negative if the disk has less than its reserve.
    pub(crate) fn disk_room_bytes(&self) -> Result<i64> {
        let disk = disk_of(&self.root)?;
        let reserve_bytes = (disk.f_blocks * disk.f_frsize / 10).min(RESERVE_BYTES_MAX);
        // A file system without a limit reports a total of 0.
        let bytes = if disk.f_blocks == 0 { i64::MAX } else { (disk.f_bavail * disk.f_frsize) as i64 - reserve_bytes as i64 };
        let inodes = disk.f_favail.min(1 << 40) as i64 - (disk.f_files / 10).min(RESERVE_INODES_MAX) as i64;
        Ok(if disk.f_files == 0 { bytes } else { bytes.min(inodes << 20) })
    }

    /// What fits without an eviction; negative if something must go. It also renews the figures.
    pub(crate) fn room_bytes(&self) -> Result<i64> {
        let total = self.ledger.total();
        let room_bytes = if self.is_read_only { 0 } else { (self.limit_bytes() - total.used_bytes).min(self.disk_room_bytes()?) };
        self.shared.used_bytes.store(total.used_bytes, Relaxed);
        self.shared.pinned_bytes.store(total.pinned_bytes, Relaxed);
        self.shared.free_bytes.store(room_bytes.max(0), Relaxed);
        Ok(room_bytes)
    }

    /// Charges bytes before they are written, so that two writers cannot take the same room.
    pub(crate) fn reserve(&self, id: Id, bytes: i64, cutoff_ms: u64) -> Result<bool> {
        for _ in steps_for(EVICTION_TIME) {
            if self.disk_room_bytes()? >= bytes && self.ledger.add(self.folder_of(id), bytes, 0, self.limit_bytes())? {
                return Ok(true);
            }
            // The spare room lets the blocks in that are fetched ahead of this one.
            let spare_bytes = if cutoff_ms == ANY_TIME { 0 } else { (self.size_bytes / 128).min(32 << 20) };
            if self.make_room(bytes + spare_bytes, cutoff_ms)? < bytes {
                break;
            }
        }
        Ok(false)
    }

    /// Evicts for a limited time, and returns the room. Another writer may take it at once.
    pub(crate) fn make_room(&self, bytes: i64, cutoff_ms: u64) -> Result<i64> {
        for _ in steps_for(EVICTION_TIME) {
            let room_bytes = self.room_bytes()?;
            if room_bytes >= bytes {
                return Ok(room_bytes);
            }
            let Some((victim, _lock)) = self.take_victim(&mut locked(&self.victims), cutoff_ms)? else { break };
            self.remove(victim.id, victim.kind)?;
            self.shared.eviction_count.fetch_add(1, Relaxed);
        }
        self.room_bytes()
    }

    pub(crate) fn has_victim(&self, cutoff_ms: u64) -> Result<bool> {
        let mut victims = locked(&self.victims);
        let victim = self.take_victim(&mut victims, cutoff_ms)?.map(|(victim, _)| victim);
        victims.oldest.extend(victim);
        Ok(victim.is_some())
    }

    fn take_victim(&self, victims: &mut Victims, cutoff_ms: u64) -> Result<Option<(Victim, File)>> {
        if cutoff_ms == 0 {
            return Ok(None);
        }
        let take = |oldest: &mut Vec<Victim>| {
            std::iter::from_fn(|| oldest.pop_if(|victim| victim.used_ms < cutoff_ms)).find_map(|victim| Some((victim, self.claim(victim)?)))
        };
        let known_count = victims.oldest.len();
        let mut taken = take(&mut victims.oldest);
        let is_outdated = victims.oldest.len() < known_count;
        if taken.is_none() && (is_outdated || victims.pause_count == 0 || cutoff_ms == ANY_TIME) {
            victims.pause_count = SAMPLE_FILES;
            // Other processes choose the same victims, and can be first with all of them.
            for _ in 0..STEPS_MIN {
                self.sample(victims)?;
                let has_candidates = !victims.oldest.is_empty();
                taken = take(&mut victims.oldest);
                if taken.is_some() || !has_candidates || cutoff_ms != ANY_TIME {
                    break;
                }
            }
        }
        victims.pause_count = if taken.is_some() { 0 } else { victims.pause_count - 1 };
        Ok(taken)
    }

    /// Locks the file, unless it was used, opened or pinned since the sample.
    fn claim(&self, victim: Victim) -> Option<File> {
        let file = self.file(victim.id, victim.kind, libc::O_RDONLY).ok()?;
        file.try_lock().ok()?;
        let status = file.metadata().ok()?;
        (!is_pinned(&status) && last_use_ms(&status) <= victim.used_ms).then_some(file)
    }

    /// Names are hashes, so the next files of a listing are a random sample.
    fn sample(&self, victims: &mut Victims) -> Result<()> {
        let mut steps = steps_for(SAMPLE_TIME);
        let mut folders_left = self.folder_count;
        victims.oldest.clear();
        while victims.oldest.len() < SAMPLE_FILES && steps.next().is_some() {
            let Some(Ok(entry)) = victims.listing.as_mut().and_then(Iterator::next) else {
                if folders_left == 0 {
                    break;
                }
                folders_left -= 1;
                victims.folder = (victims.folder + 1) % self.folder_count;
                victims.listing = found(fs::read_dir(self.folder_path(victims.folder)))?;
                continue;
            };
            if let Some((id, kind @ (Kind::Block | Kind::Data))) = parse_name(&entry.file_name())
                && entry.file_type().is_ok_and(|kind| kind.is_file())
                && let Ok(status) = entry.metadata()
            {
                let victim = Victim { id, kind, used_ms: last_use_ms(&status) };
                if !is_pinned(&status) && (kind == Kind::Block || self.claim(victim).is_some()) {
                    victims.oldest.push(victim);
                }
            }
        }
        victims.oldest.sort_unstable_by_key(|victim| victim.used_ms);
        victims.oldest.truncate(victims.oldest.len().div_ceil(4));
        victims.oldest.reverse();
        Ok(())
    }
}
