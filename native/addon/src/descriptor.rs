//! System calls on file descriptors that Node does not offer. Each returns a negative errno when it
//! fails. Paths end with a NUL byte.

// Only JavaScript calls these functions.
#![cfg_attr(test, allow(dead_code))]

use crate::views::writable_bytes;
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::ffi::CStr;

pub fn outcome(result: impl Into<i64>) -> i32 {
    let result = result.into();
    if result < 0 { -std::io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO) } else { result as i32 }
}

pub fn text(bytes: &[u8]) -> Result<*const libc::c_char> {
    CStr::from_bytes_with_nul(bytes).map(CStr::as_ptr).map_err(|_| Error::from_reason("a path must have one NUL, at its end"))
}

pub fn memory(env: Env, target: Unknown<'_>, bytes_min: usize) -> Result<(*mut u8, usize)> {
    Some(writable_bytes(env.raw(), target.raw())?)
        .filter(|view| view.1 >= bytes_min)
        .ok_or_else(|| Error::from_reason("the buffer is too short"))
}

#[napi]
pub fn fd_duplicate(fd: i32) -> i32 {
    // SAFETY: the call takes no pointers.
    outcome(unsafe { libc::fcntl(fd, libc::F_DUPFD_CLOEXEC, 0) })
}

#[napi]
pub fn fd_set_send_buffer(fd: i32, bytes: i32) {
    cfs_local::set_send_buffer(fd, bytes);
}

/// The user, the group and the other groups with which the peer of a Unix socket has connected or
/// listened. Empty when the kernel does not say.
#[napi]
pub fn fd_peer_ids(fd: i32) -> Vec<u32> {
    const SO_PEERGROUPS: i32 = 59;
    const NGROUPS_MAX: usize = 65_536;
    let read = |option: i32, count: usize| {
        let mut words = vec![0u32; count];
        let mut bytes = (count * 4) as libc::socklen_t;
        // SAFETY: the kernel writes at most `bytes` bytes.
        let result = unsafe { libc::getsockopt(fd, libc::SOL_SOCKET, option, words.as_mut_ptr().cast(), &raw mut bytes) };
        words.truncate(bytes as usize / 4);
        (result == 0).then_some(words)
    };
    // struct ucred has the process, the user and the group.
    match (read(libc::SO_PEERCRED, 3).as_deref(), read(SO_PEERGROUPS, NGROUPS_MAX)) {
        (Some(&[_, uid, gid]), Some(groups)) => [uid, gid].into_iter().chain(groups).collect(),
        _ => Vec::new(),
    }
}

#[napi]
pub fn fd_open(directory: i32, path: &[u8], flags: i32, mode: u32) -> Result<i32> {
    // SAFETY: the path is terminated.
    Ok(outcome(unsafe { libc::openat(directory, text(path)?, flags | libc::O_CLOEXEC, mode) }))
}

#[napi]
pub fn fd_status(env: Env, fd: i32, target: Unknown<'_>) -> Result<i32> {
    let (address, _) = memory(env, target, 256)?;
    let wanted = libc::STATX_BASIC_STATS | libc::STATX_BTIME;
    // SAFETY: struct statx has 256 bytes.
    Ok(outcome(unsafe { libc::syscall(libc::SYS_statx, fd, c"".as_ptr(), libc::AT_EMPTY_PATH, wanted, address) }))
}

/// Fills `target` with a struct file_handle, and returns the id of the mount.
#[napi]
pub fn fd_to_handle(env: Env, fd: i32, target: Unknown<'_>, flags: i32) -> Result<i32> {
    let (address, length) = memory(env, target, 8)?;
    let mut mount = 0;
    // SAFETY: the first field limits how much the kernel writes behind the header of 8 bytes.
    let result = outcome(unsafe {
        address.cast::<u32>().write_unaligned(length as u32 - 8);
        libc::syscall(libc::SYS_name_to_handle_at, fd, c"".as_ptr(), address, &raw mut mount, libc::AT_EMPTY_PATH | (flags & 0x200))
    });
    Ok(if result < 0 { result } else { mount })
}

#[napi]
pub fn fd_from_handle(mount: i32, handle: &[u8]) -> i32 {
    if handle.first_chunk().is_none_or(|length| u32::from_ne_bytes(*length) as usize + 8 > handle.len()) {
        return -libc::EINVAL;
    }
    // SAFETY: the handle is as long as its header says.
    outcome(unsafe { libc::syscall(libc::SYS_open_by_handle_at, mount, handle.as_ptr(), libc::O_PATH | libc::O_CLOEXEC) })
}

#[napi]
pub fn fd_entries(env: Env, fd: i32, cookie: BigInt, target: Unknown<'_>) -> Result<i32> {
    let (address, length) = memory(env, target, 0)?;
    // SAFETY: the kernel writes at most `length` bytes.
    Ok(outcome(unsafe {
        if libc::lseek(fd, cookie.get_i64().0, libc::SEEK_SET) < 0 { -1 } else { libc::syscall(libc::SYS_getdents64, fd, address, length) }
    }))
}

#[napi]
pub fn fd_read_cached(env: Env, fd: i32, target: Unknown<'_>, offset: i64) -> Result<i32> {
    let (address, iov_len) = memory(env, target, 0)?;
    // SAFETY: the vector describes the target.
    Ok(outcome(unsafe { libc::preadv2(fd, &libc::iovec { iov_base: address.cast(), iov_len }, 1, offset, libc::RWF_NOWAIT) } as i64))
}

#[napi]
pub fn fd_read_link(env: Env, fd: i32, target: Unknown<'_>) -> Result<i32> {
    let (address, length) = memory(env, target, 0)?;
    // SAFETY: the kernel writes at most `length` bytes.
    Ok(outcome(unsafe { libc::readlinkat(fd, c"".as_ptr(), address.cast(), length) } as i64))
}

#[napi]
pub fn fd_make_node(directory: i32, name: &[u8], mode: u32, device: u32) -> Result<i32> {
    // SAFETY: the name is terminated.
    Ok(outcome(unsafe { libc::mknodat(directory, text(name)?, mode, device.into()) }))
}

#[napi]
pub fn fd_link(source: &[u8], directory: i32, name: &[u8]) -> Result<i32> {
    // SAFETY: both paths are terminated.
    Ok(outcome(unsafe { libc::linkat(libc::AT_FDCWD, text(source)?, directory, text(name)?, libc::AT_SYMLINK_FOLLOW) }))
}

#[napi]
pub fn fd_set_times(fd: i32, access_sec: i64, access_nsec: i64, modify_sec: i64, modify_nsec: i64) -> i32 {
    let times = [libc::timespec { tv_sec: access_sec, tv_nsec: access_nsec }, libc::timespec { tv_sec: modify_sec, tv_nsec: modify_nsec }];
    // SAFETY: the kernel reads two times.
    outcome(unsafe { libc::utimensat(fd, c"".as_ptr(), times.as_ptr(), libc::AT_EMPTY_PATH) })
}

#[napi]
pub fn fd_access(fd: i32, mask: i32) -> i32 {
    // SAFETY: the path is terminated.
    outcome(unsafe { libc::syscall(libc::SYS_faccessat2, fd, c"".as_ptr(), mask, libc::AT_EMPTY_PATH | libc::AT_EACCESS) })
}

/// F_OFD_SETLK or F_OFD_GETLK. `fields` has the kind, start and length, which a test overwrites.
#[napi]
pub fn fd_lock(fd: i32, is_test: bool, mut fields: BigInt64Array) -> i32 {
    // SAFETY: JavaScript does not run during this call, so nothing else uses the array.
    let [kind, start, length] = (unsafe { fields.as_mut() }) else { return -libc::EINVAL };
    let mut lock = libc::flock { l_type: *kind as i16, l_whence: 0, l_start: *start, l_len: *length, l_pid: 0 };
    // SAFETY: both commands take a struct flock.
    let result = outcome(unsafe { libc::fcntl(fd, if is_test { libc::F_OFD_GETLK } else { libc::F_OFD_SETLK }, &raw mut lock) });
    (*kind, *start, *length) = (lock.l_type.into(), lock.l_start, lock.l_len);
    result
}

#[napi]
pub fn fd_set_write_hint(fd: i32, hint: u32) -> i32 {
    const F_SET_RW_HINT: i32 = 1036;
    let hint = u64::from(hint);
    // SAFETY: the kernel reads 8 bytes.
    outcome(unsafe { libc::fcntl(fd, F_SET_RW_HINT, &raw const hint) })
}

#[napi]
pub fn fd_write_hint(fd: i32) -> i32 {
    const F_GET_RW_HINT: i32 = 1035;
    let mut hint = 0u64;
    // SAFETY: the kernel writes 8 bytes.
    let result = outcome(unsafe { libc::fcntl(fd, F_GET_RW_HINT, &raw mut hint) });
    if result < 0 { result } else { hint as i32 }
}

#[napi]
pub fn fd_seek(fd: i32, offset: i64, whence: i32) -> i64 {
    // SAFETY: the call takes no pointers.
    let place = unsafe { libc::lseek(fd, offset, whence) };
    if place < 0 { outcome(place).into() } else { place }
}

#[napi]
pub fn fd_allocate(fd: i32, mode: i32, offset: i64, length: i64) -> i32 {
    // SAFETY: the call takes no pointers.
    outcome(unsafe { libc::fallocate(fd, mode, offset, length) })
}

#[napi]
pub fn fd_clone_range(source: i32, source_offset: i64, target: i32, target_offset: i64, length: i64) -> i32 {
    const FICLONERANGE: libc::Ioctl = 0x4020_940d;
    let range = [source.into(), source_offset, length, target_offset];
    // SAFETY: the kernel reads the 32 bytes of struct file_clone_range.
    outcome(unsafe { libc::ioctl(target, FICLONERANGE, range.as_ptr()) })
}

#[napi]
pub fn xattr_get(env: Env, path: &[u8], name: &[u8], target: Unknown<'_>) -> Result<i32> {
    let (address, length) = memory(env, target, 1)?;
    // SAFETY: both texts are terminated, and the kernel writes at most `length` bytes.
    Ok(outcome(unsafe { libc::getxattr(text(path)?, text(name)?, address.cast(), length) } as i64))
}

#[napi]
pub fn xattr_list(env: Env, path: &[u8], target: Unknown<'_>) -> Result<i32> {
    let (address, length) = memory(env, target, 1)?;
    // SAFETY: the path is terminated, and the kernel writes at most `length` bytes.
    Ok(outcome(unsafe { libc::listxattr(text(path)?, address.cast(), length) } as i64))
}

#[napi]
pub fn xattr_set(path: &[u8], name: &[u8], value: &[u8], flags: i32) -> Result<i32> {
    // SAFETY: both texts are terminated, and the kernel reads as many bytes as the value has.
    Ok(outcome(unsafe { libc::setxattr(text(path)?, text(name)?, value.as_ptr().cast(), value.len(), flags) }))
}

#[napi]
pub fn xattr_remove(path: &[u8], name: &[u8]) -> Result<i32> {
    // SAFETY: both texts are terminated.
    Ok(outcome(unsafe { libc::removexattr(text(path)?, text(name)?) }))
}

/// Sets the effective ids of this thread. The C library would set them for all threads.
#[napi]
pub fn thread_act_as(uid: u32, gid: u32, groups: Vec<u32>) -> i32 {
    const KEEP: u32 = u32::MAX;
    if uid == KEEP || gid == KEEP {
        return -libc::EINVAL;
    }
    // SAFETY: the kernel reads as many groups as the vector has.
    let has_failed = unsafe {
        libc::syscall(libc::SYS_setresuid, KEEP, 0, KEEP) < 0
            || libc::syscall(libc::SYS_setgroups, groups.len(), groups.as_ptr()) < 0
            || libc::syscall(libc::SYS_setresgid, KEEP, gid, KEEP) < 0
            || (uid != 0 && libc::syscall(libc::SYS_setresuid, KEEP, uid, KEEP) < 0)
    };
    outcome(-i32::from(has_failed))
}
