//! A file of memory that outlives the process which fills it: mapped, locked by whoever works with
//! it, and given room in steps.
//!
//! Invariant: a lock lasts as long as its mapping, and the kernel ends both with the process. Bytes
//! that were reserved can be touched without a signal; others may have no page behind them when the
//! file system is full.

use std::ffi::CString;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::ptr::NonNull;

#[derive(Debug)]
pub struct SharedFile {
    /// Keeps the lock.
    fd: OwnedFd,
    pointer: NonNull<u8>,
    length: usize,
    /// Where the mapping begins in the file.
    base: i64,
}

// SAFETY: only an address, a length and a descriptor; who may touch the bytes when is the owner's
// rule (one JavaScript thread).
unsafe impl Send for SharedFile {}
// SAFETY: as above; no method gives out references to the bytes.
unsafe impl Sync for SharedFile {}

fn last_errno() -> i32 {
    std::io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO)
}

impl SharedFile {
    /// `length` bytes in a new file, or an existing file when `length` is 0. EWOULDBLOCK while
    /// another process works with it.
    pub fn open(path: &[u8], length: usize) -> Result<Self, i32> {
        let path = CString::new(path).map_err(|_| libc::EINVAL)?;
        let creation = if length == 0 { 0 } else { libc::O_CREAT | libc::O_EXCL };
        // SAFETY: the path is a C string.
        let fd = unsafe { libc::open(path.as_ptr(), libc::O_RDWR | libc::O_CLOEXEC | libc::O_NOFOLLOW | creation, 0o600) };
        if fd < 0 {
            return Err(last_errno());
        }
        // SAFETY: fd was opened just now and belongs to nobody else.
        Self::map(unsafe { OwnedFd::from_raw_fd(fd) }, 0, |fd| if length == 0 { size_of(fd) } else { resized(fd, length) })
    }

    /// A part of an open file. Its lock lasts as long as any process has this descriptor.
    pub fn part_of(fd: i32, base: i64, length: usize) -> Result<Self, i32> {
        // SAFETY: fcntl on a number is safe; a bad descriptor gives EBADF.
        let copy = unsafe { libc::fcntl(fd, libc::F_DUPFD_CLOEXEC, 0) };
        if copy < 0 {
            return Err(last_errno());
        }
        // SAFETY: the copy was made just now and belongs to nobody else.
        let copy = unsafe { OwnedFd::from_raw_fd(copy) };
        Self::map(copy, base, |fd| if (base as usize).saturating_add(length) <= size_of(fd)? { Ok(length) } else { Err(libc::EINVAL) })
    }

    fn map(fd: OwnedFd, base: i64, length_of: impl FnOnce(&OwnedFd) -> Result<usize, i32>) -> Result<Self, i32> {
        // SAFETY: flock has no preconditions but a descriptor.
        if unsafe { libc::flock(fd.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB) } != 0 {
            return Err(last_errno());
        }
        let length = length_of(&fd)?;
        // SAFETY: a mapping at an address of the kernel's choice touches nothing that exists.
        let address =
            unsafe { libc::mmap(std::ptr::null_mut(), length, libc::PROT_READ | libc::PROT_WRITE, libc::MAP_SHARED, fd.as_raw_fd(), base) };
        if address == libc::MAP_FAILED {
            return Err(last_errno());
        }
        let pointer = NonNull::new(address.cast::<u8>()).ok_or(libc::ENOMEM)?;
        Ok(Self { fd, pointer, length, base })
    }

    pub fn pointer(&self) -> *mut u8 {
        self.pointer.as_ptr()
    }

    pub fn length(&self) -> usize {
        self.length
    }

    /// Gives the lock back before the mapping ends.
    pub fn unlock(&self) {
        // SAFETY: flock has no preconditions but a descriptor.
        unsafe { libc::flock(self.fd.as_raw_fd(), libc::LOCK_UN) };
    }

    /// Makes sure that pages are there for a range. ENOSPC when the file system has no room for
    /// them.
    pub fn reserve(&self, offset: usize, length: usize) -> Result<(), i32> {
        let (Ok(offset), Ok(length)) = (libc::off_t::try_from(offset), libc::off_t::try_from(length)) else { return Err(libc::EINVAL) };
        // SAFETY: fallocate has no preconditions but a descriptor.
        if unsafe { libc::fallocate(self.fd.as_raw_fd(), libc::FALLOC_FL_KEEP_SIZE, self.base + offset, length) } != 0 {
            return Err(last_errno());
        }
        // One call is faster than a fault for each page. Kernels before 5.14 reject it.
        // SAFETY: sysconf has no preconditions.
        let before = offset % unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
        let page = self.pointer.as_ptr().wrapping_add((offset - before) as usize);
        // SAFETY: this advice changes no byte, and the kernel checks the range.
        unsafe { libc::madvise(page.cast(), (before + length) as usize, libc::MADV_POPULATE_WRITE) };
        Ok(())
    }

    /// Gives the pages of a range back. After a failure they only stay in use.
    pub fn release(&self, offset: u32, length: u32) {
        let mode = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
        // SAFETY: fallocate has no preconditions but a descriptor.
        unsafe { libc::fallocate(self.fd.as_raw_fd(), mode, self.base + i64::from(offset), length.into()) };
    }
}

impl Drop for SharedFile {
    fn drop(&mut self) {
        // SAFETY: pointer and length are those of the mapping made in `open`, unmapped once.
        unsafe { libc::munmap(self.pointer.as_ptr().cast(), self.length) };
    }
}

fn resized(fd: &OwnedFd, length: usize) -> Result<usize, i32> {
    let size = libc::off_t::try_from(length).map_err(|_| libc::EINVAL)?;
    // SAFETY: ftruncate has no preconditions but a descriptor.
    if unsafe { libc::ftruncate(fd.as_raw_fd(), size) } == 0 { Ok(length) } else { Err(last_errno()) }
}

/// EINVAL for an empty file, which cannot be mapped.
fn size_of(fd: &OwnedFd) -> Result<usize, i32> {
    // SAFETY: stat is plain data for which all zeroes is valid.
    let mut stat: libc::stat = unsafe { std::mem::zeroed() };
    // SAFETY: stat has room for the answer.
    if unsafe { libc::fstat(fd.as_raw_fd(), &mut stat) } != 0 {
        return Err(last_errno());
    }
    usize::try_from(stat.st_size).ok().filter(|size| *size > 0).ok_or(libc::EINVAL)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(name: &str) -> String {
        format!("/dev/shm/cfs-shared-test-{}-{name}", std::process::id())
    }

    #[test]
    fn bytes_outlive_the_mapping_and_a_second_process_waits() {
        let path = path("kept");
        let first = SharedFile::open(path.as_bytes(), 1 << 20).expect("made");
        first.reserve(4096, 4096).expect("room");
        // SAFETY: the byte is inside the mapping.
        unsafe { first.pointer().add(5000).write(7) };
        assert_eq!(SharedFile::open(path.as_bytes(), 0).map(|_| ()), Err(libc::EWOULDBLOCK));
        assert_eq!(SharedFile::open(path.as_bytes(), 4096).map(|_| ()), Err(libc::EEXIST));
        drop(first);
        let second = SharedFile::open(path.as_bytes(), 0).expect("free again");
        assert_eq!(second.length(), 1 << 20);
        // SAFETY: as above.
        assert_eq!(unsafe { second.pointer().add(5000).read() }, 7);
        second.unlock();
        assert!(SharedFile::open(path.as_bytes(), 0).is_ok());
        std::fs::remove_file(path).expect("removed");
    }

    #[test]
    fn too_much_and_nothing_are_errors() {
        let path = path("small");
        let file = SharedFile::open(path.as_bytes(), 4096).expect("made");
        assert!(file.reserve(0, usize::MAX).is_err());
        drop(file);
        std::fs::write(&path, b"").expect("emptied");
        assert_eq!(SharedFile::open(path.as_bytes(), 0).map(|_| ()), Err(libc::EINVAL));
        std::fs::remove_file(path).expect("removed");
        assert_eq!(SharedFile::open(b"/nonexistent/cfs", 0).map(|_| ()), Err(libc::ENOENT));
    }
}
