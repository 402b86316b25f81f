//! What wakes one thread: its sockets, and letters of the event loop.

use crate::link::Link;
use crate::lock;
use crate::reports::Receipt;
use crate::transfers::Transfer;
use cfs_uring::Signal;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

/// The token that is not the number of a link.
pub const LETTERS: u64 = 1 << 32;
pub const READABLE: u32 = libc::EPOLLIN as u32;
pub const WRITABLE: u32 = libc::EPOLLOUT as u32;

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
    epoll: OwnedFd,
    signal: Signal,
    letters: Mutex<Vec<Letter>>,
    load_bytes: Arc<AtomicUsize>,
}

impl Mailbox {
    pub fn new() -> io::Result<Self> {
        // SAFETY: the call makes a new descriptor, which is ours alone.
        let epoll = unsafe { OwnedFd::from_raw_fd(outcome(libc::epoll_create1(libc::EPOLL_CLOEXEC))?) };
        let mailbox = Self { epoll, signal: Signal::new()?, letters: Mutex::default(), load_bytes: Arc::default() };
        mailbox.watch(mailbox.signal.fd(), LETTERS, 0, READABLE)?;
        Ok(mailbox)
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

    /// A descriptor without events is not watched at all, because epoll always reports errors.
    pub fn watch(&self, fd: RawFd, token: u64, before: u32, events: u32) -> io::Result<()> {
        let operation = match (before, events) {
            _ if before == events => return Ok(()),
            (0, _) => libc::EPOLL_CTL_ADD,
            (_, 0) => libc::EPOLL_CTL_DEL,
            _ => libc::EPOLL_CTL_MOD,
        };
        // SAFETY: the kernel copies the event.
        outcome(unsafe { libc::epoll_ctl(self.epoll.as_raw_fd(), operation, fd, &mut libc::epoll_event { events, u64: token }) }).map(drop)
    }

    /// Returns how many events it has stored.
    pub fn wait(&self, events: &mut [libc::epoll_event]) -> io::Result<usize> {
        loop {
            // SAFETY: the kernel writes at most as many events as the slice has.
            match outcome(unsafe { libc::epoll_wait(self.epoll.as_raw_fd(), events.as_mut_ptr(), events.len() as i32, -1) }) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result.map(|count| count as usize),
            }
        }
    }
}

fn outcome(result: i32) -> io::Result<i32> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}
