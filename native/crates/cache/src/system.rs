//! The calls of the kernel that the standard library lacks, and memory for direct I/O.

use std::ffi::{CString, c_int};
use std::fs::{DirBuilder, File, FileTimes, Metadata};
use std::io::{Error, ErrorKind, Result};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

pub const PAGE_BYTES: usize = 4096;

/// Zeroed memory with an aligned start.
pub struct Pages {
    memory: Vec<u8>,
    alignment: usize,
}

impl Pages {
    pub fn new(size_bytes: usize, alignment: usize) -> Self {
        Self { memory: vec![0; size_bytes + alignment], alignment }
    }

    pub fn bytes(&mut self) -> &mut [u8] {
        let size_bytes = self.memory.len() - self.alignment;
        let start = self.memory.as_ptr().align_offset(self.alignment);
        &mut self.memory[start..start + size_bytes]
    }
}

pub fn padded(bytes: usize) -> usize {
    bytes.next_multiple_of(PAGE_BYTES)
}

pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn checked(result: c_int) -> Result<c_int> {
    if result < 0 { Err(Error::last_os_error()) } else { Ok(result) }
}

/// None if the file does not exist. Another process can remove any file at any time.
pub fn found<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// False if the name was taken.
pub fn created(result: Result<()>) -> Result<bool> {
    match result {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
        other => other.map(|()| true),
    }
}

pub fn make_folder(path: &Path) -> Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

pub fn open_at(root: &File, name: &str, flags: c_int) -> Result<File> {
    let name = CString::new(name)?;
    let flags = flags | libc::O_CLOEXEC | libc::O_NOFOLLOW | libc::O_NOATIME;
    // SAFETY: the name ends with a zero, and the new descriptor is ours alone.
    unsafe { checked(libc::openat(root.as_raw_fd(), name.as_ptr(), flags, 0o600)).map(|fd| File::from_raw_fd(fd)) }
}

/// Replaces nothing, if the file system can promise that.
pub fn rename_new(root: &File, from: &str, to: &str) -> Result<()> {
    let (fd, from, to) = (root.as_raw_fd(), CString::new(from)?, CString::new(to)?);
    // SAFETY: both names end with a zero.
    let rename = |flags| checked(unsafe { libc::renameat2(fd, from.as_ptr(), fd, to.as_ptr(), flags) }).map(drop);
    rename(libc::RENAME_NOREPLACE).or_else(|error| if error.kind() == ErrorKind::InvalidInput { rename(0) } else { Err(error) })
}

/// A file system without direct I/O refuses, and the file stays buffered.
pub fn set_direct(file: &File, is_direct: bool) {
    // SAFETY: the call takes no memory.
    unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETFL, libc::O_NOATIME | if is_direct { libc::O_DIRECT } else { 0 }) };
}

/// Some disks take O_DIRECT, but need a larger alignment than a page.
fn transfer<T>(file: &File, mut call: impl FnMut() -> Result<T>) -> Result<T> {
    match call() {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Interrupted) => {
            set_direct(file, false);
            call()
        }
        other => other,
    }
}

/// Reads whole pages. False if the file has fewer than `length_bytes` there, or they are
/// unreadable.
pub fn read_pages(file: &File, buffer: &mut [u8], offset: u64, length_bytes: usize) -> bool {
    transfer(file, || file.read_at(&mut buffer[..padded(length_bytes)], offset)).is_ok_and(|count| count >= length_bytes)
}

pub fn write_pages(file: &File, bytes: &[u8], offset: u64) -> Result<()> {
    set_direct(file, bytes.len().is_multiple_of(PAGE_BYTES));
    transfer(file, || file.write_all_at(bytes, offset))
}

/// It changes no byte and not the size.
pub fn allocate(file: &File, offset: u64, length_bytes: u64) -> bool {
    // SAFETY: the call takes no memory.
    unsafe { libc::fallocate(file.as_raw_fd(), libc::FALLOC_FL_KEEP_SIZE, offset as i64, length_bytes as i64) == 0 }
}

pub fn disk_of(file: &File) -> Result<libc::statvfs> {
    // SAFETY: the structure has only numbers, and the call fills it.
    unsafe {
        let mut disk = std::mem::zeroed();
        checked(libc::fstatvfs(file.as_raw_fd(), &raw mut disk)).map(|_| disk)
    }
}

pub fn check_writable(path: &Path) -> Result<()> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    // SAFETY: the path ends with a zero.
    checked(unsafe { libc::faccessat(libc::AT_FDCWD, path.as_ptr(), libc::W_OK | libc::X_OK, libc::AT_EACCESS) }).map(drop)
}

pub fn user_and_group() -> (u32, u32) {
    // SAFETY: the calls take no memory and never fail.
    unsafe { (libc::geteuid(), libc::getegid()) }
}

/// Wall time, because the times of uses must outlive a boot.
pub fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

/// A disk that refuses this still gives hits.
pub fn note_use(file: &File) {
    let _ = file.set_times(FileTimes::new().set_accessed(UNIX_EPOCH + Duration::from_millis(now_ms())));
}

/// A use far in the future stems from a wrong clock, and must not protect the file.
pub fn last_use_ms(status: &Metadata) -> u64 {
    let used_ms = (status.atime() as u64).saturating_mul(1000).saturating_add(status.atime_nsec() as u64 / 1_000_000);
    if used_ms > now_ms() + 3_600_000 { 0 } else { used_ms }
}
