//! Keeps block devices claimed for as long as a ring has commands in flight.
//!
//! O_EXCL keeps a restarted server away from a device until the writes of the killed one have
//! ended, because a request holds its file. A passthrough command holds only the generic device.
//! So the block descriptor becomes a registered file of the ring. The kernel releases those files
//! only after the last request of the ring, also when the process is gone.
//!
//! Invariant: the ring has no single issuer. So any thread can end a claim, while the thread of
//! the ring sleeps.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// Lanes that one ring can write to. The kernel refuses more than RLIMIT_NOFILE.
pub const CLAIMS_MAX: u32 = 512;

/// The table of registered files of one ring.
#[derive(Debug)]
pub struct Claims {
    ring: OwnedFd,
    free_places: Mutex<Vec<u32>>,
}

/// A descriptor in such a table, until this is dropped.
#[derive(Debug)]
pub struct Claim {
    table: Weak<Claims>,
    place: u32,
}

impl Claims {
    /// `ring` has an empty table of `CLAIMS_MAX` files.
    pub fn new(ring: OwnedFd) -> Arc<Self> {
        Arc::new(Self { ring, free_places: Mutex::new((0..CLAIMS_MAX).rev().collect()) })
    }

    pub fn add(self: &Arc<Self>, fd: RawFd) -> io::Result<Claim> {
        let place = self.free_places().pop().ok_or_else(|| io::Error::from_raw_os_error(libc::EMFILE))?;
        let claim = Claim { table: Arc::downgrade(self), place };
        self.set(place, fd).map(|()| claim)
    }

    fn free_places(&self) -> MutexGuard<'_, Vec<u32>> {
        self.free_places.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// -1 empties the place.
    fn set(&self, place: u32, fd: RawFd) -> io::Result<()> {
        const IORING_REGISTER_FILES_UPDATE: u32 = 6;
        #[repr(C)]
        struct Update {
            place: u32,
            reserved: u32,
            descriptors: u64,
        }
        let update = Update { place, reserved: 0, descriptors: (&raw const fd) as u64 };
        // SAFETY: the kernel reads the update and one descriptor, which are both locals.
        let result = unsafe {
            libc::syscall(libc::SYS_io_uring_register, self.ring.as_raw_fd(), IORING_REGISTER_FILES_UPDATE, &raw const update, 1)
        };
        if result == 1 { Ok(()) } else { Err(io::Error::last_os_error()) }
    }
}

impl Claim {
    pub fn is_in(&self, table: &Arc<Claims>) -> bool {
        self.table.as_ptr() == Arc::as_ptr(table)
    }

    pub fn has_ring(&self) -> bool {
        self.table.strong_count() > 0
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let Some(table) = self.table.upgrade() else { return };
        // After an error the device stays claimed until the place is used again, which is safe.
        let _ = table.set(self.place, -1);
        table.free_places().push(self.place);
    }
}
