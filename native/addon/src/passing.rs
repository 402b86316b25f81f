//! Descriptors that pass between processes over a Unix socket (SCM_RIGHTS in unix(7)). No call
//! waits, and a failure is a negative errno.

use crate::descriptor::outcome;
use crate::uv;
use crate::views::writable_bytes;
use crate::watch::{Watch, Watched};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::ffi::c_int;
use std::rc::Rc;

const FDS_MAX: usize = 8;

/// One control message of SCM_RIGHTS, as the kernel lays it out.
#[repr(C)]
struct Rights {
    head: libc::cmsghdr,
    fds: [c_int; FDS_MAX],
}

fn header(vector: &mut libc::iovec, rights: &mut Rights, rights_bytes: usize) -> libc::msghdr {
    // SAFETY: all zeroes is a valid msghdr.
    let mut header: libc::msghdr = unsafe { std::mem::zeroed() };
    (header.msg_iov, header.msg_iovlen) = (vector, 1);
    (header.msg_control, header.msg_controllen) = (std::ptr::from_mut(rights).cast(), rights_bytes as _);
    header
}

fn no_rights() -> Rights {
    // SAFETY: it consists of numbers.
    unsafe { std::mem::zeroed() }
}

/// Returns how many bytes the socket has taken. The descriptors go with the first one.
#[napi]
pub fn fd_send(socket: i32, bytes: &[u8], fds: Vec<i32>) -> i32 {
    let mut rights = no_rights();
    let Some(room) = rights.fds.get_mut(..fds.len()) else { return -libc::EINVAL };
    room.copy_from_slice(&fds);
    let length = if fds.is_empty() { 0 } else { size_of::<libc::cmsghdr>() + size_of_val(room) };
    (rights.head.cmsg_len, rights.head.cmsg_level, rights.head.cmsg_type) = (length as _, libc::SOL_SOCKET, libc::SCM_RIGHTS);
    let mut vector = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    let header = header(&mut vector, &mut rights, length);
    // SAFETY: the header describes memory that outlives the call, and the kernel only reads it.
    outcome(unsafe { libc::sendmsg(socket, &raw const header, libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL) } as i64)
}

/// Returns the count of bytes, and then the descriptors, which the caller owns.
#[napi]
pub fn fd_receive(env: Env, socket: i32, target: Unknown<'_>) -> Result<Vec<i32>> {
    let (address, iov_len) = writable_bytes(env.raw(), target.raw())?;
    let (mut vector, mut rights) = (libc::iovec { iov_base: address.cast(), iov_len }, no_rights());
    let mut header = header(&mut vector, &mut rights, size_of::<Rights>());
    // SAFETY: the header describes writable memory that outlives the call.
    let count = outcome(unsafe { libc::recvmsg(socket, &raw mut header, libc::MSG_DONTWAIT | libc::MSG_CMSG_CLOEXEC) } as i64);
    let length = if rights.head.cmsg_type == libc::SCM_RIGHTS { rights.head.cmsg_len } else { 0 };
    let fd_count = length.saturating_sub(size_of::<libc::cmsghdr>()) / size_of::<c_int>();
    Ok(std::iter::once(count).chain(rights.fds.into_iter().take(fd_count)).collect())
}

/// memfd_create(2), for the hand-over of a mount.
#[napi]
pub fn fd_make_memory() -> i32 {
    // SAFETY: the name is a C string.
    outcome(unsafe { libc::memfd_create(c"cfs-hand-over".as_ptr(), libc::MFD_CLOEXEC) })
}

struct Readable(Watch);

impl Watched for Readable {
    fn watch(&self) -> &Watch {
        &self.0
    }

    fn ready(&self, _events: c_int) {
        if !self.0.call([0]) {
            self.close();
        }
    }

    fn close(&self) {
        self.0.close();
    }
}

/// Calls `on_ready` as long as a descriptor can be read. Close it before the descriptor.
#[napi]
pub struct ReadableBinding {
    watched: Rc<Readable>,
}

#[napi]
impl ReadableBinding {
    #[napi(constructor)]
    pub fn new(env: Env, fd: i32, on_ready: Function<'_, FnArgs<(i32,)>, ()>) -> Result<Self> {
        let watched = Rc::new(Readable(Watch::new(env.raw(), fd, on_ready.raw())?));
        let owner: Rc<dyn Watched> = Rc::<Readable>::clone(&watched);
        Watch::adopt(owner)?;
        watched.0.start(uv::READABLE);
        Ok(Self { watched })
    }

    #[napi]
    pub fn close(&self) {
        Watched::close(&*self.watched);
    }
}
