//! The system calls for bind mounts. A failure is a negative errno. Paths end with a NUL byte.

use crate::descriptor::{outcome, text};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

pub struct OpenTask {
    top: Vec<u8>,
    path: Vec<u8>,
}

impl Task for OpenTask {
    type Output = i32;
    type JsValue = i32;

    fn compute(&mut self) -> Result<i32> {
        let (top, path) = (text(&self.top)?, text(&self.path)?);
        let flags = libc::O_PATH | libc::O_DIRECTORY | libc::O_CLOEXEC;
        // SAFETY: the path is terminated.
        let fd = outcome(unsafe { libc::open(top, flags) });
        if fd < 0 {
            return Ok(fd);
        }
        // SAFETY: nothing else has the new descriptor.
        let top = unsafe { OwnedFd::from_raw_fd(fd) };
        let how = [flags as u64, 0, libc::RESOLVE_BENEATH | libc::RESOLVE_NO_SYMLINKS | libc::RESOLVE_NO_XDEV];
        // SAFETY: the path is terminated, and the kernel reads the 24 bytes of struct open_how.
        Ok(outcome(unsafe { libc::syscall(libc::SYS_openat2, top.as_raw_fd(), path, how.as_ptr(), size_of_val(&how)) }))
    }

    fn resolve(&mut self, _env: Env, fd: i32) -> Result<i32> {
        Ok(fd)
    }
}

/// Opens a directory below `top` with O_PATH. The kernel follows no link and enters no other mount.
#[napi]
pub fn directory_open_beneath(top: &[u8], path: &[u8]) -> AsyncTask<OpenTask> {
    AsyncTask::new(OpenTask { top: top.to_vec(), path: path.to_vec() })
}

/// Shows a directory at `target`. The mount has its attributes before anybody can see it.
#[napi]
pub fn mount_bind(directory: i32, target: &[u8], set: u32, clear: u32) -> Result<i32> {
    const OPEN_TREE_CLONE: i32 = 1;
    const MOVE_MOUNT_F_EMPTY_PATH: i32 = 4;
    let (target, empty) = (text(target)?, c"".as_ptr());
    // SAFETY: the path is terminated.
    let fd =
        outcome(unsafe { libc::syscall(libc::SYS_open_tree, directory, empty, OPEN_TREE_CLONE | libc::O_CLOEXEC | libc::AT_EMPTY_PATH) });
    if fd < 0 {
        return Ok(fd);
    }
    // SAFETY: nothing else has the new descriptor.
    let _tree = unsafe { OwnedFd::from_raw_fd(fd) };
    let attributes: [u64; 4] = [set.into(), clear.into(), 0, 0];
    // SAFETY: the paths are terminated, and the kernel reads the 32 bytes of struct mount_attr.
    let has_failed = unsafe {
        libc::syscall(libc::SYS_mount_setattr, fd, empty, libc::AT_EMPTY_PATH, attributes.as_ptr(), size_of_val(&attributes)) < 0
            || libc::syscall(libc::SYS_move_mount, fd, empty, libc::AT_FDCWD, target, MOVE_MOUNT_F_EMPTY_PATH) < 0
    };
    Ok(outcome(-i32::from(has_failed)))
}

/// statx(2) from what the kernel has in memory, into 256 bytes. It follows no link at the end.
#[napi]
pub fn path_cached_status(env: Env, path: &[u8], target: Unknown<'_>) -> Result<i32> {
    let (address, _) = crate::descriptor::memory(env, target, 256)?;
    let flags = libc::AT_STATX_DONT_SYNC | libc::AT_SYMLINK_NOFOLLOW | libc::AT_NO_AUTOMOUNT;
    // SAFETY: the path is terminated, and struct statx has 256 bytes.
    Ok(outcome(unsafe { libc::syscall(libc::SYS_statx, libc::AT_FDCWD, text(path)?, flags, 0, address) }))
}
