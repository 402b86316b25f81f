//! What the event loop has decided for all threads: the key of tickets, and the open containers.
//!
//! Invariant: the descriptor of a container belongs to the event loop, which keeps it open until it
//! hears that the loan has ended. A read holds the loan. So a late read never hits another file.

use crate::reports::Reports;
use crate::request::{self, Key, Permit};
use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

/// Decrypts bytes that were read at an offset, and says whether that has worked.
pub type Decrypt = Box<dyn Fn(&mut [u8], u64) -> bool + Send + Sync>;

pub struct Loan {
    pub fd: RawFd,
    /// None: the container is plain.
    pub decrypt: Option<Decrypt>,
    number: u32,
    is_recalled: AtomicBool,
    reports: Arc<Reports>,
}

impl Loan {
    pub fn new(fd: RawFd, number: u32, decrypt: Option<Decrypt>, reports: Arc<Reports>) -> Self {
        Self { fd, decrypt, number, is_recalled: AtomicBool::new(false), reports }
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
    /// None: the event loop has to decide.
    pub fn admit<'a>(&self, head: &'a [u8]) -> Option<(Permit<'a>, Arc<Loan>)> {
        let permit = request::check(head, self.key.as_ref()?, SystemTime::UNIX_EPOCH.elapsed().ok()?.as_secs())?;
        let loan = Arc::clone(self.drives.get(permit.drive_id)?.get(&permit.container)?);
        Some((permit, loan))
    }

    /// Returns the loan that the container had before.
    pub fn lend(&mut self, drive_id: &[u8], container: u64, loan: Loan) -> Option<Arc<Loan>> {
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
