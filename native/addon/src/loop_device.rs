//! The system calls for loop devices. A failure is a negative errno. Paths end with a NUL byte.
//!
//! Each call can wait for the file system of the image, and no signal ends that. So it runs in a
//! thread with descriptors of its own. That thread keeps no lock of a killed process, and no child
//! inherits the image, whose close would wait too.

use crate::descriptor::text;
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::ffi::{CStr, CString};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd};

const LOOP_CLR_FD: u32 = 0x4c01;
const LOOP_SET_CAPACITY: u32 = 0x4c07;
const LOOP_CONFIGURE: u32 = 0x4c0a;
const LOOP_CTL_GET_FREE: u32 = 0x4c82;
const LO_FLAGS_READ_ONLY: u32 = 1;
const LO_FLAGS_DIRECT_IO: u32 = 16;

/// struct loop_config.
#[repr(C)]
struct Config {
    fd: u32,
    block_bytes: u32,
    before_limit: [u64; 4],
    limit_bytes: i64,
    before_flags: [u32; 3],
    flags: u32,
    rest: [u64; 30],
}
const _: () = assert!(size_of::<Config>() == 304);

type Work = Box<dyn FnOnce() -> io::Result<i32> + Send>;

pub struct ApartTask(Option<Work>);

impl Task for ApartTask {
    type Output = i32;
    type JsValue = i32;

    fn compute(&mut self) -> Result<i32> {
        let work = self.0.take().ok_or_else(|| Error::from_reason("a task runs once"))?;
        let thread = std::thread::Builder::new().spawn(move || {
            // SAFETY: only this thread loses its descriptors, and it uses none of them.
            checked(unsafe { libc::syscall(libc::SYS_close_range, 0, u32::MAX, libc::CLOSE_RANGE_UNSHARE) })?;
            work()
        });
        let result = thread.and_then(|thread| thread.join().unwrap_or_else(|_| Err(io::ErrorKind::Other.into())));
        Ok(result.unwrap_or_else(|error| -error.raw_os_error().unwrap_or(libc::EIO)))
    }

    fn resolve(&mut self, _env: Env, result: i32) -> Result<i32> {
        Ok(result)
    }
}

fn apart(work: impl FnOnce() -> io::Result<i32> + Send + 'static) -> Result<AsyncTask<ApartTask>> {
    Ok(AsyncTask::new(ApartTask(Some(Box::new(work)))))
}

fn checked(result: impl Into<i64>) -> io::Result<i32> {
    let result = result.into();
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result as i32) }
}

fn owned(path: &[u8]) -> Result<CString> {
    // SAFETY: `text` has found the terminator.
    Ok(unsafe { CStr::from_ptr(text(path)?) }.to_owned())
}

/// Opens a device by a node that may lie on a file system with `nodev`.
fn open_device(node: &CStr, is_written: bool) -> io::Result<File> {
    const OPEN_TREE_CLONE: i32 = 1;
    const MOUNT_ATTR_NODEV: u64 = 4;
    let attributes: [u64; 4] = [0, MOUNT_ATTR_NODEV, 0, 0];
    // SAFETY: the paths are terminated, nothing else has the new descriptor, and the kernel reads
    // the 32 bytes of struct mount_attr.
    let tree = unsafe {
        let fd = checked(libc::syscall(libc::SYS_open_tree, libc::AT_FDCWD, node.as_ptr(), OPEN_TREE_CLONE))?;
        let tree = File::from_raw_fd(fd);
        checked(libc::syscall(libc::SYS_mount_setattr, fd, c"".as_ptr(), libc::AT_EMPTY_PATH, attributes.as_ptr(), 32usize))?;
        tree
    };
    OpenOptions::new().read(true).write(is_written).open(format!("/proc/thread-self/fd/{}", tree.as_raw_fd()))
}

/// The kernel follows no link and enters no other mount. Afterwards it has the present size.
fn open_image(top: &CStr, path: &CStr, flags: i32) -> io::Result<File> {
    let how = [flags as u64, 0, libc::RESOLVE_BENEATH | libc::RESOLVE_NO_SYMLINKS | libc::RESOLVE_NO_XDEV];
    // SAFETY: the paths are terminated, nothing else has the new descriptors, and the kernel reads
    // the 24 bytes of struct open_how.
    let image = unsafe {
        let top = File::from_raw_fd(checked(libc::open(top.as_ptr(), libc::O_PATH | libc::O_DIRECTORY))?);
        File::from_raw_fd(checked(libc::syscall(libc::SYS_openat2, top.as_raw_fd(), path.as_ptr(), how.as_ptr(), size_of_val(&how)))?)
    };
    if image.metadata()?.is_file() { Ok(image) } else { Err(io::Error::from_raw_os_error(libc::EINVAL)) }
}

fn order(node: &CStr, request: u32) -> io::Result<i32> {
    let device = open_device(node, false)?;
    // SAFETY: the callers' requests take no argument.
    checked(unsafe { libc::ioctl(device.as_raw_fd(), request as _, 0) })
}

/// The number of a loop device without a file. Another program can take it first.
#[napi]
pub fn loop_find_free(control: &[u8]) -> Result<AsyncTask<ApartTask>> {
    let control = owned(control)?;
    apart(move || order(&control, LOOP_CTL_GET_FREE))
}

/// Gives a loop device the file `path` below `top`, with direct I/O and sectors of 512 bytes.
/// The device keeps a shared lock on the file.
#[napi]
pub fn loop_attach(node: &[u8], top: &[u8], path: &[u8], is_read_only: bool, limit_bytes: i64) -> Result<AsyncTask<ApartTask>> {
    let (node, top, path) = (owned(node)?, owned(top)?, owned(path)?);
    apart(move || {
        let access = if is_read_only { libc::O_RDONLY } else { libc::O_RDWR };
        // O_NONBLOCK: somebody may have put a FIFO there.
        let image = open_image(&top, &path, access | libc::O_DIRECT | libc::O_NONBLOCK)?;
        // SAFETY: the call takes no pointers.
        checked(unsafe { libc::flock(image.as_raw_fd(), libc::LOCK_SH | libc::LOCK_NB) })?;
        let device = open_device(&node, true)?;
        let flags = LO_FLAGS_DIRECT_IO | if is_read_only { LO_FLAGS_READ_ONLY } else { 0 };
        let fd = image.as_raw_fd() as u32;
        let config = Config { fd, block_bytes: 512, before_limit: [0; 4], limit_bytes, before_flags: [0; 3], flags, rest: [0; 30] };
        // SAFETY: the kernel reads the 304 bytes of struct loop_config.
        checked(unsafe { libc::ioctl(device.as_raw_fd(), LOOP_CONFIGURE as _, &raw const config) })
    })
}

/// A loop device takes the present size of its file, which is `path` below `top`.
#[napi]
pub fn loop_resize(node: &[u8], top: &[u8], path: &[u8]) -> Result<AsyncTask<ApartTask>> {
    let (node, top, path) = (owned(node)?, owned(top)?, owned(path)?);
    apart(move || open_image(&top, &path, libc::O_PATH).and_then(|_| order(&node, LOOP_SET_CAPACITY)))
}

/// A loop device gives up its file at its last close, after it has written its cache.
#[napi]
pub fn loop_detach(node: &[u8]) -> Result<AsyncTask<ApartTask>> {
    let node = owned(node)?;
    apart(move || order(&node, LOOP_CLR_FD))
}

/// PR_SET_IO_FLUSHER for this thread, and for the threads and processes that it starts later.
#[napi]
pub fn thread_become_flusher() -> i32 {
    const PR_SET_IO_FLUSHER: i32 = 57;
    // SAFETY: the call takes no pointers.
    crate::descriptor::outcome(unsafe { libc::prctl(PR_SET_IO_FLUSHER, 1usize, 0usize, 0usize, 0usize) })
}
