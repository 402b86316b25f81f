//! The data threads of a process, as its event loop sees them.
//!
//! A thread starts when all others have a link, or a computation finds all others busy. A task goes
//! to the thread with the fewest bytes in its tasks, so one stream spreads over all of them.

use crate::fetch::KnownChecksums;
use crate::link::Link;
use crate::mailbox::{Letter, Load, Mailbox};
use crate::reports::{News, Receipt, Reports};
use crate::transfers::Transfer;
use crate::worker::Worker;
use cfs_wire::{Session, Sockets};
use std::collections::BTreeMap;
use std::io;
use std::os::fd::RawFd;
use std::os::unix::thread::JoinHandleExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

struct Thread {
    mailbox: Arc<Mailbox>,
    handle: JoinHandle<()>,
    /// When it got its last task. Idle threads take turns.
    turn: u64,
}

pub struct Pool {
    threads_max: usize,
    sockets: Sockets,
    threads: Vec<Thread>,
    /// The links of a group lead to the same node. Each comes with the index of its thread.
    groups: BTreeMap<u32, Vec<(usize, Arc<Link>)>>,
    last_link: u32,
    last_turn: u64,
    known: Arc<KnownChecksums>,
    reports: Arc<Reports>,
}

impl Pool {
    pub fn new(threads_max: usize, sockets: Sockets) -> io::Result<Self> {
        let reports = Arc::new(Reports::new()?);
        Ok(Self {
            threads_max,
            sockets,
            threads: Vec::new(),
            groups: BTreeMap::new(),
            last_link: 0,
            last_turn: 0,
            known: Arc::default(),
            reports,
        })
    }

    /// Readable when there are news.
    pub fn poll_fd(&self) -> RawFd {
        self.reports.signal.fd()
    }

    /// Makes the descriptor readable without news.
    pub fn wake(&self) {
        self.reports.tell(|_| ());
    }

    pub fn take_news(&self) -> News {
        self.reports.take_news()
    }

    pub fn receipt(&self, task: u32) -> Receipt {
        Receipt::new(task, Arc::clone(&self.reports))
    }

    pub fn thread_count(&self) -> usize {
        self.threads.len()
    }

    /// Gives the session to a thread that has no link of the group, if there is one. The session
    /// stays where it is after an error.
    pub fn adopt(&mut self, session: &mut Option<Session>, stream: i32, group: u32) -> io::Result<Arc<Link>> {
        self.groups.retain(|_, links| {
            links.retain(|(_, link)| !link.has_ended());
            !links.is_empty()
        });
        let has_link = |index: usize| self.groups.values().flatten().any(|link| link.0 == index);
        if (0..self.threads.len()).all(has_link)
            && let Err(error) = self.start_thread()
            && self.threads.is_empty()
        {
            return Err(error);
        }
        let count_in = |links: &Vec<(usize, Arc<Link>)>, index: usize| links.iter().filter(|link| link.0 == index).count();
        let counts = |&index: &usize| {
            (
                self.groups.get(&group).map_or(0, |links| count_in(links, index)),
                self.groups.values().map(|links| count_in(links, index)).sum::<usize>(),
            )
        };
        let index = (0..self.threads.len()).min_by_key(counts).unwrap_or(0);
        let (session, mailbox) = (session.take().ok_or(io::ErrorKind::NotConnected)?, &self.threads[index].mailbox);
        self.last_link = self.last_link.wrapping_add(1);
        let link = Arc::new(Link::new(self.last_link, session, stream, Arc::clone(mailbox), Arc::clone(&self.reports)));
        mailbox.post(Letter::Adopt(Arc::clone(&link)));
        self.groups.entry(group).or_default().push((index, Arc::clone(&link)));
        Ok(link)
    }

    /// Ends the links of a group at once, and with them their transfers.
    pub fn cut(&mut self, group: u32) {
        self.groups.remove(&group).into_iter().flatten().for_each(|(_, link)| link.cut());
    }

    /// False: the group has no open link, and the task is not reported.
    pub fn transfer(&mut self, group: u32, task: u32, transfer: Transfer) -> bool {
        let links = self.groups.get(&group).into_iter().flatten().filter(|(_, link)| !link.has_ended());
        let Some((index, number)) = links.map(|(index, link)| (*index, link.number)).min_by_key(|&(index, _)| self.rank_of(index)) else {
            return false;
        };
        let (receipt, load) = (self.receipt(task), self.charge(index, transfer.length()));
        self.threads[index].mailbox.post(Letter::Transfer(number, transfer, receipt, load));
        true
    }

    /// `work` handles so many bytes. The caller runs it if no thread can start.
    pub fn run(&mut self, bytes: usize, work: impl FnOnce() + Send + 'static) {
        self.grow();
        let Some(index) = (0..self.threads.len()).min_by_key(|&index| self.rank_of(index)) else { return work() };
        let load = self.charge(index, bytes);
        self.threads[index].mailbox.post(Letter::Run(Box::new(work), load));
    }

    /// The CPU time of each thread.
    pub fn cpu_seconds(&self) -> Vec<f64> {
        let seconds_of = |thread: &Thread| {
            let (mut clock, mut time) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
            // SAFETY: the thread is not joined yet, and both calls write only to locals.
            unsafe {
                if libc::pthread_getcpuclockid(thread.handle.as_pthread_t(), &mut clock) == 0 {
                    libc::clock_gettime(clock, &mut time);
                }
            }
            time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
        };
        self.threads.iter().map(seconds_of).collect()
    }

    /// Waits for the threads. They never wait for a drive or a peer, so that takes no time to speak
    /// of. All tasks that they had are in the news afterwards.
    pub fn stop(&mut self) {
        self.threads_max = 0;
        self.groups.clear();
        self.threads.iter().for_each(|thread| thread.mailbox.post(Letter::End));
        for Thread { mailbox, handle, .. } in self.threads.drain(..) {
            // A panic was reported already.
            let _ = handle.join();
            drop(mailbox.take_letters());
        }
    }

    fn rank_of(&self, index: usize) -> (usize, u64) {
        (self.threads[index].mailbox.load_bytes(), self.threads[index].turn)
    }

    fn charge(&mut self, index: usize, bytes: usize) -> Load {
        self.last_turn += 1;
        self.threads[index].turn = self.last_turn;
        self.threads[index].mailbox.load(bytes)
    }

    /// Starts a thread unless one is idle.
    pub fn grow(&mut self) {
        let is_due = self.threads.len() < self.threads_max && self.threads.iter().all(|thread| thread.mailbox.load_bytes() > 0);
        if is_due && self.start_thread().is_err() {
            // The process has reached a limit. The threads that run do the work.
            self.threads_max = self.threads.len();
        }
    }

    fn start_thread(&mut self) -> io::Result<()> {
        if self.threads.len() >= self.threads_max {
            return Err(io::Error::other("no data thread may start"));
        }
        let mailbox = Arc::new(Mailbox::new()?);
        let (own, known, reports) = (Arc::clone(&mailbox), Arc::clone(&self.known), Arc::clone(&self.reports));
        let (sockets, (started, start)) = (self.sockets, mpsc::channel());
        let handle = std::thread::Builder::new().name(format!("cfs-data-{}", self.threads.len())).spawn(move || {
            let worker = match Worker::open(own, known, sockets) {
                Ok(worker) => worker,
                Err(error) => return drop(started.send(Err(error))),
            };
            drop(started.send(Ok(())));
            let outcome = catch_unwind(AssertUnwindSafe(|| worker.run()));
            if let Err(error) = outcome.unwrap_or_else(|_| Err(io::Error::other("it has panicked"))) {
                reports.tell(|news| news.failure = Some(error.to_string()));
            }
        })?;
        start.recv().map_err(io::Error::other)??;
        self.threads.push(Thread { mailbox, handle, turn: 0 });
        Ok(())
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.stop();
    }
}
