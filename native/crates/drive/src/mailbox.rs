//! Letters to one thread, from the event loop and from other threads.

use crate::link::Link;
use crate::lock;
use crate::pushes::Check;
use crate::stores::Store;
use cfs_uring::Signal;
use std::io;
use std::os::fd::RawFd;
use std::sync::{Arc, Mutex};

#[derive(Default)]
pub struct Letters {
    pub new_links: Vec<Arc<Link>>,
    /// These links need a turn.
    pub touched: Vec<u32>,
    pub checks: Vec<Check>,
    pub stores: Vec<Store>,
    pub has_recall: bool,
    pub is_closing: bool,
    is_announced: bool,
}

pub struct Mailbox {
    signal: Signal,
    letters: Mutex<Letters>,
}

impl Mailbox {
    pub fn new() -> io::Result<Self> {
        Ok(Self { signal: Signal::new()?, letters: Mutex::default() })
    }

    /// Readable while letters wait.
    pub fn fd(&self) -> RawFd {
        self.signal.fd()
    }

    pub fn post(&self, change: impl FnOnce(&mut Letters)) {
        let mut letters = lock(&self.letters);
        change(&mut letters);
        let is_first = !std::mem::replace(&mut letters.is_announced, true);
        drop(letters);
        if is_first {
            self.signal.raise();
        }
    }

    pub fn take_letters(&self) -> Letters {
        self.signal.clear();
        std::mem::take(&mut lock(&self.letters))
    }
}
