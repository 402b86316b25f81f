//! Native threads as the event loop holds them: a descriptor tells JavaScript of their news.
//!
//! Invariant: they are stopped once, at the latest when the environment ends.

// The registration that uses everything here is left out of test builds.
#![cfg_attr(test, allow(dead_code))]

use crate::uv;
use crate::watch::{Watch, Watched};
use cfs_wire::Sockets;
use napi::bindgen_prelude::*;
use std::cell::RefCell;
use std::ffi::c_int;
use std::os::fd::RawFd;
use std::rc::Rc;

pub struct WatchedThreads<T> {
    watch: Watch,
    pub threads: RefCell<T>,
    stop: fn(&mut T),
}

impl<T: 'static> WatchedThreads<T> {
    /// `threads` keeps the descriptor open until `stop`.
    pub fn open(env: Env, fd: RawFd, on_news: Function<'_, (), ()>, threads: T, stop: fn(&mut T)) -> Result<Rc<Self>> {
        let watched = Rc::new(Self { watch: Watch::new(env.raw(), fd, on_news.raw())?, threads: RefCell::new(threads), stop });
        Watch::adopt(Rc::<Self>::clone(&watched))?;
        watched.watch.start(uv::READABLE);
        Ok(watched)
    }
}

impl<T> Watched for WatchedThreads<T> {
    fn watch(&self) -> &Watch {
        &self.watch
    }

    fn ready(&self, _: c_int) {
        if !self.watch.call([]) {
            self.close();
        }
    }

    fn close(&self) {
        if self.watch.close() {
            (self.stop)(&mut self.threads.borrow_mut());
        }
    }
}

/// `ThreadSockets` in native/src/wire.ts has the names.
pub fn sockets_of(name: Option<&str>) -> Sockets {
    match name {
        Some("epoll") => Sockets::Epoll,
        Some("zeroCopy") => Sockets::ZeroCopy,
        _ => Sockets::Best,
    }
}
