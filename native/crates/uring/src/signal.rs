//! An eventfd: one descriptor that an event loop can watch.

use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

/// See the module.
pub struct Signal(OwnedFd);

impl Signal {
    /// It begins unreadable.
    pub fn new() -> io::Result<Self> {
        // SAFETY: eventfd makes a new descriptor, which is ours alone.
        let raw = unsafe { libc::eventfd(0, libc::EFD_NONBLOCK | libc::EFD_CLOEXEC) };
        if raw < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: as above.
        Ok(Self(unsafe { OwnedFd::from_raw_fd(raw) }))
    }

    /// The descriptor to watch.
    pub fn fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }

    /// Makes the descriptor readable.
    pub fn raise(&self) {
        let one = 1_u64;
        // SAFETY: eight bytes are read from a local; a full counter (EAGAIN) is readable already, which is all that is wanted.
        unsafe { libc::write(self.fd(), (&raw const one).cast(), 8) };
    }

    /// Waits until it is readable.
    pub(crate) fn wait(&self) -> io::Result<()> {
        let mut poll = libc::pollfd { fd: self.fd(), events: libc::POLLIN, revents: 0 };
        // SAFETY: one entry, a local.
        while unsafe { libc::poll(&raw mut poll, 1, -1) } < 0 {
            let error = io::Error::last_os_error();
            if error.raw_os_error() != Some(libc::EINTR) {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Makes it unreadable. Look for what it announced afterwards, not before.
    pub fn clear(&self) {
        let mut count = 0_u64;
        // SAFETY: eight bytes into a local; EAGAIN means that it was clear.
        unsafe { libc::read(self.fd(), (&raw mut count).cast(), 8) };
    }
}
