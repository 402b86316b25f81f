//! Calls on open descriptors that never wait. Each returns a number or -errno.
//!
//! Source: flock(2), and Documentation/filesystems/fuse/fuse-passthrough.rst of the kernel.

use crate::batch::{checked, number_of};

const FUSE_DEV_IOC_BACKING_OPEN: libc::Ioctl = 0x4010_e501;
const FUSE_DEV_IOC_BACKING_CLOSE: libc::Ioctl = 0x4004_e502;

pub fn try_lock(fd: i32) -> f64 {
    // SAFETY: the call takes no pointer.
    number_of(checked(unsafe { libc::flock(fd, libc::LOCK_EX | libc::LOCK_NB) }))
}

pub fn open_backing(device: i32, fd: i32) -> f64 {
    let map = [fd, 0, 0, 0];
    // SAFETY: the kernel reads the 16 bytes of struct fuse_backing_map.
    number_of(checked(unsafe { libc::ioctl(device, FUSE_DEV_IOC_BACKING_OPEN, map.as_ptr()) }))
}

pub fn close_backing(device: i32, id: i32) -> f64 {
    // SAFETY: the kernel reads 4 bytes.
    number_of(checked(unsafe { libc::ioctl(device, FUSE_DEV_IOC_BACKING_CLOSE, &raw const id) }))
}
