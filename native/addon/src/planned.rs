//! Binding of cfs-reads. It joins one FUSE device and some streams, all on the thread of the loop.
//!
//! Invariant: JavaScript never runs while the tables are borrowed.

// The registration that uses everything here is left out of test builds.
#![cfg_attr(test, allow(dead_code))]

use crate::fuse::{FuseDeviceBinding, Poll};
use crate::wire::{Tap, WatchedSession, WireBinding};
use cfs_reads::{Extent, Permit, Reads};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::IoSlice;
use std::rc::{Rc, Weak};
use std::time::Instant;

pub struct Planned {
    pub reads: RefCell<Reads>,
    device: Weak<Poll>,
    streams: RefCell<BTreeMap<u32, (Weak<WatchedSession>, i32)>>,
    began: Instant,
}

impl Planned {
    pub fn new(device: Weak<Poll>) -> Self {
        Self { reads: RefCell::default(), device, streams: RefCell::default(), began: Instant::now() }
    }

    pub fn now_ms(&self) -> f64 {
        self.began.elapsed().as_secs_f64() * 1000.0
    }

    pub fn send(&self) {
        self.reads.borrow_mut().send(|link, bytes| {
            let stream = self.streams.borrow().get(&link).and_then(|(session, id)| Some((session.upgrade()?, *id)));
            stream.map_or(0, |(session, id)| session.with(|session| session.write(id, &mut [IoSlice::new(bytes)])))
        });
    }

    /// False: the stream is malformed.
    pub fn came(&self, link: u32, bytes: &[u8]) -> bool {
        let Some(device) = self.device.upgrade() else { return true };
        self.change(|reads| reads.came(link, bytes, || self.now_ms(), |head, data| device.reply(head, data)))
    }

    /// For work that may give requests back.
    fn change<T>(&self, work: impl FnOnce(&mut Reads) -> T) -> T {
        let result = work(&mut self.reads.borrow_mut());
        self.device.upgrade().inspect(|device| device.watch_returned());
        result
    }
}

/// native/src/fuse-reads.ts explains the methods.
#[napi]
pub struct FuseReadsBinding(Rc<Planned>);

#[napi]
impl FuseReadsBinding {
    #[napi(constructor)]
    pub fn new(device: &FuseDeviceBinding) -> Self {
        Self(device.planned())
    }

    #[napi]
    pub fn now_ms(&self) -> f64 {
        self.0.now_ms()
    }

    #[napi]
    pub fn permit(&self, handle: i64, ino: i64, version: i64, size: i64, until_ms: f64) {
        self.0.reads.borrow_mut().permit(handle as u64, Permit { ino: ino as u64, version: version as u64, size: size as u64, until_ms });
    }

    #[napi]
    pub fn revoke(&self, ino: Option<i64>) {
        self.0.reads.borrow_mut().revoke(ino.map(|ino| ino as u64));
    }

    #[napi]
    #[allow(clippy::too_many_arguments)]
    pub fn learn(&self, version: i64, begin: i64, length: u32, link: u32, ticket: &[u8], offset: u32, crcs: &[u8], life_ms: f64) {
        let until_ms = self.0.now_ms() + life_ms;
        let extent = Extent { length: length.into(), link, ticket: ticket.to_vec(), offset: offset.into(), crcs: crcs.into(), until_ms };
        self.0.reads.borrow_mut().learn(version as u64, begin as u64, extent);
    }

    #[napi]
    pub fn open_link(&self, link: u32, wire: &WireBinding, stream: i32) {
        self.0.streams.borrow_mut().insert(link, (wire.tap(Tap::Reads(Rc::clone(&self.0)), link, stream), stream));
        self.0.reads.borrow_mut().open_link(link);
    }

    #[napi]
    pub fn close_link(&self, link: u32) {
        self.0.streams.borrow_mut().remove(&link);
        self.0.change(|reads| reads.close_link(link));
    }

    #[napi]
    pub fn sweep(&self, patience_ms: f64) -> bool {
        self.0.change(|reads| reads.sweep(self.0.now_ms(), patience_ms))
    }

    #[napi]
    pub fn take_answered(&self) -> Float64Array {
        Float64Array::new(std::mem::take(&mut self.0.reads.borrow_mut().answered))
    }
}
