//! What the event loop has decided for all threads: the key of tickets, and the open containers.
//!
//! Invariant: the descriptor of a container belongs to the event loop, which keeps it open until it
//! hears that the loan has ended. A read holds the loan. So a late read never hits another file.

use crate::reports::Reports;
use crate::request::{self, Key, Permit};
use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

/// The id of a drive, and the number of a container.
pub type ContainerName = (Vec<u8>, u64);

/// Encrypts or decrypts the bytes of an offset in place, and says whether that has worked.
pub type Cipher = Box<dyn Fn(&mut [u8], u64) -> bool + Send + Sync>;

/// The reads of one drive that were quick, and those that took as long as a seek.
type ReadCounts = Arc<[AtomicU32; 2]>;

pub struct Loan {
    pub fd: RawFd,
    /// None: the container is plain.
    pub decrypt: Option<Cipher>,
    number: u32,
    counts: ReadCounts,
    is_recalled: AtomicBool,
    reports: Arc<Reports>,
}

impl Loan {
    pub fn new(fd: RawFd, number: u32, decrypt: Option<Cipher>, reports: Arc<Reports>) -> Self {
        Self { fd, decrypt, number, counts: Arc::default(), is_recalled: AtomicBool::new(false), reports }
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
    drives: BTreeMap<Vec<u8>, BTreeMap<u64, Arc<Loan>>>,
}

impl Tables {
    /// None: the event loop has to decide. No loan: the container is not open.
    pub fn admit<'a>(&self, head: &'a [u8]) -> Option<(Permit<'a>, Option<Arc<Loan>>)> {
        let permit = request::check(head, self.key.as_ref()?, SystemTime::UNIX_EPOCH.elapsed().ok()?.as_secs())?;
        let loan = self.drives.get(permit.drive_id).and_then(|containers| containers.get(&permit.container)).cloned();
        Some((permit, loan))
    }

    /// All loans of a drive share them.
    fn counts(&self, drive_id: &[u8]) -> Option<&ReadCounts> {
        Some(&self.drives.get(drive_id)?.values().next()?.counts)
    }

    pub fn take_counts(&self, drive_id: &[u8]) -> [u32; 2] {
        self.counts(drive_id).map(|counts| counts.each_ref().map(|count| count.swap(0, Ordering::Relaxed))).unwrap_or_default()
    }

    /// Returns the loan that the container had before.
    pub fn lend(&mut self, drive_id: &[u8], container: u64, mut loan: Loan) -> Option<Arc<Loan>> {
        loan.counts = self.counts(drive_id).cloned().unwrap_or_default();
        self.drives.entry(drive_id.to_vec()).or_default().insert(container, Arc::new(loan)).inspect(mark_recalled)
    }

    pub fn recall(&mut self, drive_id: &[u8], container: u64, number: u32) -> Option<Arc<Loan>> {
        let containers = self.drives.get_mut(drive_id)?;
        containers.get(&container).filter(|loan| loan.number == number)?;
        let loan = containers.remove(&container).inspect(mark_recalled);
        if containers.is_empty() {
            self.drives.remove(drive_id);
        }
        loan
    }
}

fn mark_recalled(loan: &Arc<Loan>) {
    loan.is_recalled.store(true, Ordering::Release);
}
