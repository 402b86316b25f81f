//! One end of a lane, as the event loop sees it. From `connect` on, a thread of its own makes all
//! calls of the provider, and touches all bytes (worker.rs).
//!
//! Invariants: jobs end in their order. No memory of a job is used after the lane is dropped.

use crate::endpoint::Endpoint;
use crate::worker::Worker;
use crate::{Reader, Result, Source, lock};
use cfs_uring::Signal;
use std::collections::VecDeque;
use std::os::fd::RawFd;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

pub enum End {
    Source(Source),
    Reader(Reader),
}

// SAFETY: an end owns its whole domain, which any one thread at a time may use (FI_THREAD_DOMAIN).
unsafe impl Send for End {}

impl End {
    pub fn endpoint(&self) -> &Endpoint {
        match self {
            Self::Source(source) => source.endpoint(),
            Self::Reader(reader) => reader.endpoint(),
        }
    }
}

pub enum Job {
    /// It waits for space in the window. `Source::lend` explains the flags.
    Offer {
        pieces: Vec<*const [u8]>,
        is_lent: bool,
        is_verified: bool,
    },
    Fetch {
        offer: Vec<u8>,
        target: *mut [u8],
    },
}

// SAFETY: the promise of `Lane::begin` holds for every thread.
unsafe impl Send for Job {}

#[derive(Default)]
pub(crate) struct Orders {
    /// The credit of the connection bounds them.
    pub jobs: VecDeque<Job>,
    pub retired_count: usize,
    pub gets_turn: bool,
    pub is_closing: bool,
}

#[derive(Default)]
pub struct News {
    pub offers: Vec<Vec<u8>>,
    /// So many more payloads have arrived with the right bytes.
    pub fetched_count: u32,
    /// The thread leaves the provider alone until `take_turn`.
    pub has_turn_ended: bool,
    /// The thread has ended. The provider may use the memory of jobs until the lane is dropped.
    pub failure: Option<String>,
}

/// A value that one thread changes, and the descriptor that tells the other one.
pub(crate) struct Mailbox<T> {
    pub signal: Signal,
    pub content: Mutex<T>,
}

impl<T: Default> Mailbox<T> {
    fn new() -> Result<Arc<Self>> {
        let signal = Signal::new().map_err(|error| format!("cannot open a descriptor: {error}"))?;
        Ok(Arc::new(Self { signal, content: Mutex::default() }))
    }

    pub fn post(&self, change: impl FnOnce(&mut T)) {
        change(&mut lock(&self.content));
        self.signal.raise();
    }
}

pub struct Lane {
    unconnected: Option<End>,
    thread: Option<JoinHandle<End>>,
    orders: Arc<Mailbox<Orders>>,
    news: Arc<Mailbox<News>>,
}

impl Lane {
    pub fn new(end: End) -> Result<Self> {
        Ok(Self { unconnected: Some(end), thread: None, orders: Mailbox::new()?, news: Mailbox::new()? })
    }

    /// Readable when there are news.
    pub fn poll_fd(&self) -> RawFd {
        self.news.signal.fd()
    }

    /// Starts the thread.
    pub fn connect(&mut self, address: &[u8]) -> Result<()> {
        let mut end = self.unconnected.take().ok_or("the endpoint has a peer already")?;
        end.endpoint().connect(address)?;
        let (orders, news) = (Arc::clone(&self.orders), Arc::clone(&self.news));
        let thread = std::thread::Builder::new().name("cfs-lane".into()).spawn(move || {
            let outcome = catch_unwind(AssertUnwindSafe(|| Worker::new(&mut end, &orders, &news).run()));
            if let Err(why) = outcome.unwrap_or_else(|_| Err("its thread has panicked".into())) {
                news.post(|news| news.failure = Some(why));
            }
            end
        });
        self.thread = Some(thread.map_err(|error| format!("cannot start a thread: {error}"))?);
        Ok(())
    }

    /// # Safety
    /// Pieces stay as they are until their offer is retired. A target stays in place and unused
    /// until the news count it. Both promises end when the lane is dropped.
    pub unsafe fn begin(&self, job: Job) {
        self.orders.post(|orders| orders.jobs.push_back(job));
    }

    /// Ends the oldest offers. The news must have named them.
    pub fn retire(&self, count: usize) {
        self.orders.post(|orders| orders.retired_count += count);
    }

    /// For shm: the peer leaves the provider alone until the news say that this turn has ended.
    pub fn take_turn(&self) {
        self.orders.post(|orders| orders.gets_turn = true);
    }

    pub fn take_news(&self) -> News {
        self.news.signal.clear();
        std::mem::take(&mut lock(&self.news.content))
    }
}

impl Drop for Lane {
    /// It waits for one step of the thread, which never waits for the peer.
    fn drop(&mut self) {
        self.orders.post(|orders| orders.is_closing = true);
        drop(self.thread.take().map(JoinHandle::join));
    }
}
