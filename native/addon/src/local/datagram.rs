//! A UDP socket watched by the event loop.

use crate::uv;
use crate::watch::{Watch, Watched};
use cfs_local::{DatagramSocket, Route};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::cell::RefCell;
use std::ffi::c_int;
use std::rc::Rc;

struct WatchedSocket {
    watch: Watch,
    /// None once closed.
    socket: RefCell<Option<DatagramSocket>>,
}

impl Watched for WatchedSocket {
    fn watch(&self) -> &Watch {
        &self.watch
    }

    fn ready(&self, _events: c_int) {
        if !self.watch.call([0]) {
            self.close();
        }
    }

    fn close(&self) {
        if self.watch.close() {
            drop(self.socket.borrow_mut().take());
        }
    }
}

fn negative_errno(error: std::io::Error) -> i32 {
    -error.raw_os_error().unwrap_or(libc::EINVAL)
}

#[napi]
pub struct DatagramBinding {
    pub length_bytes: u32,
    route: Route,
}

#[napi]
impl DatagramBinding {
    #[napi(getter)]
    pub fn address(&self) -> String {
        self.route.peer().ip().to_string()
    }

    #[napi(getter)]
    pub fn port(&self) -> u16 {
        self.route.peer().port()
    }
}

#[napi]
pub struct DatagramSocketBinding {
    watched: Rc<WatchedSocket>,
}

/// The socket, or a negative errno. `on_ready` is called as long as a datagram waits.
#[napi]
pub fn datagram_bind(
    env: Env,
    host: String,
    port: u16,
    on_ready: Function<'_, FnArgs<(i32,)>, ()>,
) -> Result<Either<DatagramSocketBinding, i32>> {
    let socket = match DatagramSocket::bind(&host, port) {
        Ok(socket) => socket,
        Err(error) => return Ok(Either::B(negative_errno(error))),
    };
    let watch = Watch::new(env.raw(), socket.raw_fd(), on_ready.raw())?;
    let watched = Rc::new(WatchedSocket { watch, socket: RefCell::new(Some(socket)) });
    let owner: Rc<dyn Watched> = Rc::<WatchedSocket>::clone(&watched);
    Watch::adopt(owner)?;
    watched.watch.start(uv::READABLE);
    Ok(Either::A(DatagramSocketBinding { watched }))
}

#[napi]
impl DatagramSocketBinding {
    /// Puts the next datagram into `target`. None if none waits.
    #[napi]
    pub fn receive(&self, env: Env, target: Unknown<'_>) -> Result<Option<DatagramBinding>> {
        let (address, length) = crate::views::writable_bytes(env.raw(), target.raw())?;
        // SAFETY: the argument keeps this memory alive, and JavaScript does not run meanwhile.
        let target = unsafe { std::slice::from_raw_parts_mut(address, length) };
        let received = self.watched.socket.borrow().as_ref().and_then(|socket| socket.receive(target).ok());
        Ok(received.map(|(count, route)| DatagramBinding { length_bytes: count as u32, route }))
    }

    /// 0, or a negative errno.
    #[napi]
    pub fn answer(&self, datagram: &mut DatagramBinding, bytes: &[u8]) -> i32 {
        let socket = self.watched.socket.borrow();
        socket.as_ref().map_or(-libc::EBADF, |socket| socket.answer(&mut datagram.route, bytes).map_or_else(negative_errno, |()| 0))
    }

    #[napi]
    pub fn close(&self) {
        Watched::close(&*self.watched);
    }
}
