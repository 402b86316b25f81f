//! The drive threads of a server, as its event loop sees them. A thread starts with its first link.

use crate::buffers::Buffers;
use crate::link::Link;
use crate::mailbox::Mailbox;
use crate::maps::Maps;
use crate::pushes::{Intake, Pushes};
use crate::reads::READ_SLOTS;
use crate::reports::{News, Reports};
use crate::request::Key;
use crate::stores::{Place, Store};
use crate::tables::{DriveCipher, Loan, Tables};
use crate::worker::Worker;
use cfs_wire::{Session, Sockets};
use std::io;
use std::os::fd::RawFd;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard, Weak, mpsc};

pub struct Options {
    pub threads_max: usize,
    /// For pushed fragments.
    pub push_bytes: usize,
    /// What the windows of reads may grow by.
    pub read_bytes: usize,
    /// Containers that all threads together may have open. Each thread gets at least one.
    pub files_max: usize,
    pub sockets: Sockets,
}

/// What all threads share with the event loop.
pub(crate) struct Common {
    pub tables: RwLock<Tables>,
    pub reports: Arc<Reports>,
    pub pushes: Arc<Pushes>,
    pub buffers: Arc<Buffers>,
    pub free_window_bytes: Arc<AtomicUsize>,
    /// Reads that one thread may have in flight. Each has a descriptor.
    pub read_slots: usize,
    pub sockets: Sockets,
}

struct Thread {
    mailbox: Arc<Mailbox>,
    links: Vec<Weak<Link>>,
}

pub struct Service {
    threads_max: usize,
    threads: Vec<Thread>,
    last_link: u32,
    common: Arc<Common>,
}

impl Service {
    pub fn new(Options { threads_max, push_bytes, read_bytes, files_max, sockets }: Options) -> io::Result<Self> {
        let common = Arc::new(Common {
            tables: RwLock::default(),
            reports: Arc::new(Reports::new()?),
            pushes: Arc::new(Pushes::new(push_bytes)),
            buffers: Buffers::new(push_bytes + read_bytes),
            free_window_bytes: Arc::new(read_bytes.into()),
            read_slots: (files_max / threads_max.max(1)).clamp(1, READ_SLOTS),
            sockets,
        });
        Ok(Self { threads_max, threads: Vec::new(), last_link: 0, common })
    }

    /// Readable when there are news, or first reads.
    pub fn poll_fd(&self) -> RawFd {
        self.common.reports.signal.fd()
    }

    /// Gives the session to the thread with the fewest links. It stays where it is after an error.
    pub fn adopt(&mut self, session: &mut Option<Session>, stream: i32) -> io::Result<Arc<Link>> {
        for thread in &mut self.threads {
            thread.links.retain(|link| link.upgrade().is_some_and(|link| !link.is_closed()));
        }
        if self.threads.len() < self.threads_max && self.threads.iter().all(|thread| !thread.links.is_empty()) {
            match self.start_thread() {
                Ok(thread) => self.threads.push(thread),
                Err(error) if self.threads.is_empty() => return Err(error),
                Err(_) => {} // The threads that run do the work.
            }
        }
        let thread = self.threads.iter_mut().min_by_key(|thread| thread.links.len()).ok_or(io::ErrorKind::Unsupported)?;
        self.last_link = self.last_link.wrapping_add(1);
        let (mut session, number, home) = (session.take().ok_or(io::ErrorKind::NotConnected)?, self.last_link, Arc::clone(&thread.mailbox));
        session.socket_mut().set_lending(self.common.sockets != Sockets::Epoll);
        let (pushes, buffers) = (Arc::clone(&self.common.pushes), Arc::clone(&self.common.buffers));
        let intake = Box::new(Intake { pushes, buffers, link: number, home: Arc::clone(&home), coming: None });
        let link = Arc::new(Link::new(number, session, stream, home, intake));
        thread.links.push(Arc::downgrade(&link));
        thread.mailbox.post(|letters| letters.new_links.push(Arc::clone(&link)));
        Ok(link)
    }

    fn start_thread(&self) -> io::Result<Thread> {
        let mailbox = Arc::new(Mailbox::new()?);
        let (own, common) = (Arc::clone(&mailbox), Arc::clone(&self.common));
        let (started, start) = mpsc::channel();
        std::thread::Builder::new().name(format!("cfs-drive-{}", self.threads.len())).spawn(move || {
            let mut worker = match Worker::open(own, Arc::clone(&common)) {
                Ok(worker) => worker,
                Err(error) => return drop(started.send(Err(error))),
            };
            drop(started.send(Ok(())));
            let outcome = catch_unwind(AssertUnwindSafe(|| worker.run())).unwrap_or_else(|_| Err(io::Error::other("it has panicked")));
            if let Err(error) = outcome {
                common.reports.tell(|news| news.failure = Some(error.to_string()));
                // The kernel may still use the memory and the files of its transfers.
                std::mem::forget(worker);
            }
        })?;
        start.recv().map_err(io::Error::other)??;
        Ok(Thread { mailbox, links: Vec::new() })
    }

    /// No read begins with a ticket of the old key after this call.
    pub fn set_key(&self, key: Key) {
        self.tables().key = Some(key);
    }

    /// The folder or the device must stay open until the news name the number of the loan.
    pub fn lend(&self, drive_id: &[u8], folder: RawFd, maps: Option<Arc<Maps>>, number: u32, decrypt: Option<DriveCipher>) {
        let loan = Loan::new(folder, maps, number, decrypt, Arc::clone(&self.common.reports));
        let old = self.tables().lend(drive_id, loan);
        self.end_loan(old);
    }

    pub fn pushes(&self) -> &Pushes {
        &self.common.pushes
    }

    /// Writes the fragments of these orders. The descriptor must stay open until the news name the
    /// number. False: one of them has not passed its check, or is gone, and nothing is written.
    pub fn store(&self, number: u32, orders: &[u32], place: Place) -> bool {
        let Some((fragments, home)) = self.common.pushes.take_passed(orders) else { return false };
        home.post(|letters| letters.stores.push(Store::new(number, place, fragments)));
        true
    }

    pub fn recall(&self, drive_id: &[u8], number: u32) {
        let old = self.tables().recall(drive_id, number);
        self.end_loan(old);
    }

    fn end_loan(&self, loan: Option<Arc<Loan>>) {
        if loan.is_some_and(|loan| Arc::strong_count(&loan) > 1) {
            self.threads.iter().for_each(|thread| thread.mailbox.post(|letters| letters.has_recall = true));
        }
    }

    pub fn take_news(&self) -> News {
        self.common.reports.take_news()
    }

    /// Bytes and milliseconds of each read since the last call.
    pub fn take_reads(&self) -> Vec<[f64; 2]> {
        self.common.reports.take_reads()
    }

    /// The quick and the slow reads of a drive since the last call.
    pub fn take_counts(&self, drive_id: &[u8]) -> [u32; 2] {
        self.common.tables.read().unwrap_or_else(PoisonError::into_inner).take_counts(drive_id)
    }

    fn tables(&self) -> RwLockWriteGuard<'_, Tables> {
        self.common.tables.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Service {
    /// Nobody waits for the threads, because they wait for their transfers, and a drive can hang.
    fn drop(&mut self) {
        *self.tables() = Tables::default();
        self.common.pushes.clear();
        self.threads.iter().for_each(|thread| thread.mailbox.post(|letters| letters.is_closing = true));
    }
}
