//! Letters of the event loop to one thread, and the load that they bring.

use crate::link::Link;
use crate::lock;
use crate::reports::Receipt;
use crate::transfers::Transfer;
use cfs_uring::Signal;
use std::io;
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

pub enum Letter {
    Adopt(Arc<Link>),
    /// The event loop has used or closed the session of this link.
    Touched(u32),
    Transfer(u32, Transfer, Receipt, Load),
    Run(Box<dyn FnOnce() + Send>, Load),
    End,
}

/// Counts the bytes of a task for its thread, until it is dropped.
#[derive(Default)]
pub struct Load(Arc<AtomicUsize>, usize);

impl Drop for Load {
    fn drop(&mut self) {
        self.0.fetch_sub(self.1, Ordering::Relaxed);
    }
}

pub struct Mailbox {
    signal: Signal,
    letters: Mutex<Vec<Letter>>,
    load_bytes: Arc<AtomicUsize>,
}

impl Mailbox {
    pub fn new() -> io::Result<Self> {
        Ok(Self { signal: Signal::new()?, letters: Mutex::default(), load_bytes: Arc::default() })
    }

    /// Readable while letters wait.
    pub fn fd(&self) -> RawFd {
        self.signal.fd()
    }

    /// Of the tasks that the thread has not ended.
    pub fn load_bytes(&self) -> usize {
        self.load_bytes.load(Ordering::Relaxed)
    }

    pub fn load(&self, bytes: usize) -> Load {
        self.load_bytes.fetch_add(bytes, Ordering::Relaxed);
        Load(Arc::clone(&self.load_bytes), bytes)
    }

    /// Only the first letter of a batch wakes the thread.
    pub fn post(&self, letter: Letter) {
        let mut letters = lock(&self.letters);
        letters.push(letter);
        let is_first = letters.len() == 1;
        drop(letters);
        if is_first {
            self.signal.raise();
        }
    }

    pub fn take_letters(&self) -> Vec<Letter> {
        self.signal.clear();
        std::mem::take(&mut lock(&self.letters))
    }
}
