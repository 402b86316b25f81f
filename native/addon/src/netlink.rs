//! One question to the kernel by netlink(7). TypeScript writes the request and reads the answer.

use crate::descriptor::{memory, outcome};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

/// The length of the first answer, which is cut to `target`, or a negative errno. The kernel
/// answers during the send, so the call never waits.
#[napi]
pub fn netlink_ask(env: Env, protocol: i32, request: &[u8], target: Unknown<'_>) -> Result<i32> {
    let (address, length) = memory(env, target, 0)?;
    // SAFETY: the call takes no pointers.
    let fd = unsafe { libc::socket(libc::AF_NETLINK, libc::SOCK_RAW | libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC, protocol) };
    if fd < 0 {
        return Ok(outcome(fd));
    }
    // SAFETY: the descriptor is new, and nothing else has it.
    let socket = unsafe { OwnedFd::from_raw_fd(fd) };
    // SAFETY: the kernel reads as many bytes as the request has.
    let sent = outcome(unsafe { libc::send(socket.as_raw_fd(), request.as_ptr().cast(), request.len(), 0) } as i64);
    // SAFETY: the kernel writes at most `length` bytes.
    Ok(if sent < 0 { sent } else { outcome(unsafe { libc::recv(socket.as_raw_fd(), address.cast(), length, 0) } as i64) })
}
