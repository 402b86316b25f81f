//! What the event loop has decided for all threads: the key of tickets, and the drives in service.
//!
//! Invariant: the descriptor of a drive's folder belongs to the event loop, which keeps it open
//! until it hears that the loan has ended. A read holds the loan. So a late read never hits another
//! drive, also if that has the same path.

use crate::container::is_local;
use crate::maps::Maps;
use crate::reports::Reports;
use crate::request::{self, Key, Permit};
use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

/// Encrypts or decrypts the bytes of an offset in place, and says whether that has worked.
pub type Cipher = Box<dyn Fn(&mut [u8], u64) -> bool + Send + Sync>;

/// Decrypts the bytes of a container and an offset in that way.
pub type DriveCipher = Box<dyn Fn(&mut [u8], u64, u64) -> bool + Send + Sync>;

pub struct Loan {
    /// It has the containers of the drive. With `maps` it is a raw device.
    pub folder: RawFd,
    pub maps: Option<Arc<Maps>>,
    pub is_local: bool,
    /// None: the drive is plain.
    pub decrypt: Option<DriveCipher>,
    number: u32,
    /// The reads that were quick, and those that took as long as a seek.
    counts: [AtomicU32; 2],
    is_recalled: AtomicBool,
    reports: Arc<Reports>,
}

impl Loan {
    pub fn new(folder: RawFd, maps: Option<Arc<Maps>>, number: u32, decrypt: Option<DriveCipher>, reports: Arc<Reports>) -> Self {
        Self { folder, maps, is_local: is_local(folder), decrypt, number, counts: Default::default(), is_recalled: false.into(), reports }
    }

    /// The limit is that of disk-use.ts: 2 ms, and the bytes at 500 MB/s.
    pub fn count_read(&self, length: usize, took: Duration) {
        let is_slow = took >= Duration::from_nanos(2_000_000 + 2 * length as u64);
        self.counts[usize::from(is_slow)].fetch_add(1, Ordering::Relaxed);
    }

    pub fn is_recalled(&self) -> bool {
        self.is_recalled.load(Ordering::Acquire)
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        self.reports.tell(|news| news.loans.push(self.number));
    }
}

#[derive(Default)]
pub struct Tables {
    /// Without it no ticket is valid.
    pub key: Option<Key>,
    drives: BTreeMap<Vec<u8>, Arc<Loan>>,
}

impl Tables {
    /// None: the event loop has to decide.
    pub fn admit<'a>(&self, head: &'a [u8]) -> Option<(Permit<'a>, Arc<Loan>)> {
        let permit = request::check(head, self.key.as_ref()?, SystemTime::UNIX_EPOCH.elapsed().ok()?.as_secs())?;
        let loan = Arc::clone(self.drives.get(permit.drive_id)?);
        Some((permit, loan))
    }

    pub fn take_counts(&self, drive_id: &[u8]) -> [u32; 2] {
        self.drives.get(drive_id).map(|loan| loan.counts.each_ref().map(|count| count.swap(0, Ordering::Relaxed))).unwrap_or_default()
    }

    /// Returns the loan that the drive had before.
    pub fn lend(&mut self, drive_id: &[u8], loan: Loan) -> Option<Arc<Loan>> {
        self.drives.insert(drive_id.to_vec(), Arc::new(loan)).inspect(mark_recalled)
    }

    pub fn recall(&mut self, drive_id: &[u8], number: u32) -> Option<Arc<Loan>> {
        self.drives.get(drive_id).filter(|loan| loan.number == number)?;
        self.drives.remove(drive_id).inspect(mark_recalled)
    }
}

fn mark_recalled(loan: &Arc<Loan>) {
    loan.is_recalled.store(true, Ordering::Release);
}
