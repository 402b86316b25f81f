//! What wakes one thread: its sockets, its ring, and letters of the event loop.

use crate::link::Link;
use crate::lock;
use cfs_uring::Signal;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::sync::{Arc, Mutex};

/// Tokens that are not the number of a link.
pub const LETTERS: u64 = 1 << 32;
pub const RING: u64 = 2 << 32;
pub const READABLE: u32 = libc::EPOLLIN as u32;
pub const WRITABLE: u32 = libc::EPOLLOUT as u32;

#[derive(Default)]
pub struct Letters {
    pub new_links: Vec<Arc<Link>>,
    /// The event loop has used the sessions of these links.
    pub touched: Vec<u32>,
    pub has_recall: bool,
    pub is_closing: bool,
}

pub struct Mailbox {
    epoll: OwnedFd,
    signal: Signal,
    letters: Mutex<Letters>,
}

impl Mailbox {
    pub fn new() -> io::Result<Self> {
        // SAFETY: the call makes a new descriptor, which is ours alone.
        let epoll = unsafe { OwnedFd::from_raw_fd(outcome(libc::epoll_create1(libc::EPOLL_CLOEXEC))?) };
        let mailbox = Self { epoll, signal: Signal::new()?, letters: Mutex::default() };
        mailbox.watch(mailbox.signal.fd(), LETTERS, 0, READABLE)?;
        Ok(mailbox)
    }

    pub fn post(&self, change: impl FnOnce(&mut Letters)) {
        change(&mut lock(&self.letters));
        self.signal.raise();
    }

    pub fn take_letters(&self) -> Letters {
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

    /// Returns how many events it has stored. 0: the time is over.
    pub fn wait(&self, events: &mut [libc::epoll_event], timeout_ms: i32) -> io::Result<usize> {
        loop {
            // SAFETY: the kernel writes at most as many events as the slice has.
            match outcome(unsafe { libc::epoll_wait(self.epoll.as_raw_fd(), events.as_mut_ptr(), events.len() as i32, timeout_ms) }) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result.map(|count| count as usize),
            }
        }
    }
}

fn outcome(result: i32) -> io::Result<i32> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}
