//! What the threads report to the event loop. It takes the news in batches.
//!
//! Invariant: each task is reported once, also if its thread ends. Its memory is free from then on.

use crate::lock;
use cfs_uring::Signal;
use std::io;
use std::sync::{Arc, Mutex};

/// native/src/data-threads.ts turns these into errors.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Outcome {
    Done,
    /// The node has answered with this errno.
    Refused(u16),
    /// The connection or the thread has ended first.
    Dropped,
    WrongHeader,
    WrongBlock,
    /// A computation has rejected its input.
    WrongInput,
}

#[derive(Default)]
pub struct News {
    pub tasks: Vec<(u32, Outcome)>,
    /// Links that have events.
    pub links: Vec<u32>,
    /// Why a thread has ended.
    pub failure: Option<String>,
    is_announced: bool,
}

pub(crate) struct Reports {
    pub signal: Signal,
    news: Mutex<News>,
}

impl Reports {
    pub fn new() -> io::Result<Self> {
        Ok(Self { signal: Signal::new()?, news: Mutex::default() })
    }

    /// Only the first change of a batch wakes the event loop.
    pub fn tell(&self, change: impl FnOnce(&mut News)) {
        let mut news = lock(&self.news);
        change(&mut news);
        let was_announced = std::mem::replace(&mut news.is_announced, true);
        drop(news);
        if !was_announced {
            self.signal.raise();
        }
    }

    pub fn take_news(&self) -> News {
        self.signal.clear();
        std::mem::take(&mut lock(&self.news))
    }
}

/// Reports its task when it is dropped.
pub struct Receipt {
    task: u32,
    outcome: Outcome,
    reports: Arc<Reports>,
}

impl Receipt {
    pub(crate) fn new(task: u32, reports: Arc<Reports>) -> Self {
        Self { task, outcome: Outcome::Dropped, reports }
    }

    pub fn report(mut self, outcome: Outcome) {
        self.outcome = outcome;
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        self.reports.tell(|news| news.tasks.push((self.task, self.outcome)));
    }
}
