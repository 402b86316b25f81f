//! Binding of cfs-reads. It joins one FUSE device and some streams, all on the thread of the loop.
//! Only large replies from the read-ahead are written by data threads.
//!
//! Invariant: JavaScript never runs while the tables are borrowed.

// The registration that uses everything here is left out of test builds.
#![cfg_attr(test, allow(dead_code))]

use crate::data::{DataBinding, WatchedPool, views_of};
use crate::fuse::{FuseDeviceBinding, Poll};
use crate::wire::{Tap, WatchedSession, WireBinding};
use cfs_fuse::Notifier;
use cfs_reads::{Extent, Part, Permit, Reads};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::IoSlice;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Instant;

/// The copy of a smaller reply costs less than a change of threads.
const THREAD_BYTES_MIN: usize = 128 << 10;

pub struct Planned {
    pub reads: RefCell<Reads>,
    device: Weak<Poll>,
    streams: RefCell<BTreeMap<u32, (Weak<WatchedSession>, i32)>>,
    /// With the descriptor that they write to. None until the first loan, and after the end.
    threads: RefCell<Option<(Rc<WatchedPool>, Arc<Notifier>)>>,
    began: Instant,
}

fn ms_since(began: Instant) -> f64 {
    began.elapsed().as_secs_f64() * 1000.0
}

impl Planned {
    pub fn new(device: Weak<Poll>) -> Self {
        Self { reads: RefCell::default(), device, streams: RefCell::default(), threads: RefCell::default(), began: Instant::now() }
    }

    pub fn now_ms(&self) -> f64 {
        ms_since(self.began)
    }

    pub fn send(&self) {
        self.reads.borrow_mut().send(|link, bytes| {
            let stream = self.streams.borrow().get(&link).and_then(|(session, id)| Some((session.upgrade()?, *id)));
            stream.map_or(0, |(session, id)| session.with(|session| session.write(id, &mut [IoSlice::new(bytes)])))
        });
    }

    /// Has the READs answered whose bytes were read ahead and have come.
    pub fn answer(&self) {
        let Some((pool, kernel)) = &*self.threads.borrow() else { return };
        let mut reads = self.reads.borrow_mut();
        for answer in reads.take_due(|| self.now_ms()) {
            let (length, kernel, began) = (answer.length(), Arc::downgrade(kernel), self.began);
            let write =
                move || answer.write(|| ms_since(began), |parts| kernel.upgrade().is_some_and(|kernel| kernel.reply(parts).is_ok()));
            if length < THREAD_BYTES_MIN { write() } else { pool.threads.borrow_mut().run(length, write) }
        }
        if std::mem::take(&mut reads.is_progress_due) {
            pool.threads.borrow().wake();
        }
    }

    pub fn notifies(&self, messages: &[u8]) {
        self.change(|reads| reads.notifies(messages));
    }

    /// Nothing is written to the device afterwards.
    pub fn close(&self) {
        self.reads.borrow_mut().revoke(None);
        self.threads.take();
    }

    /// False: the stream is malformed.
    pub fn came(&self, link: u32, bytes: &[u8]) -> bool {
        let Some(device) = self.device.upgrade() else { return true };
        self.change(|reads| reads.came(link, bytes, || self.now_ms(), |head, data| device.reply(head, data)))
    }

    /// For work that may give requests back.
    fn change<T>(&self, work: impl FnOnce(&mut Reads) -> T) -> T {
        let result = work(&mut self.reads.borrow_mut());
        if let Some(device) = self.device.upgrade() {
            self.reads.borrow_mut().reap(|head| device.was_answered(head));
            device.watch_returned();
        }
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
    pub fn permit(&self, handle: i64, ino: i64, version: i64, size: i64, until_ms: f64, fills_pages: bool) {
        let permit = Permit { ino: ino as u64, version: version as u64, size: size as u64, until_ms, fills_pages };
        self.0.reads.borrow_mut().permit(handle as u64, permit);
    }

    #[napi]
    pub fn revoke(&self, ino: Option<i64>) {
        self.0.change(|reads| reads.revoke(ino.map(|ino| ino as u64)));
    }

    #[napi]
    pub fn lend(&self, threads: &DataBinding, task: u32, version: i64, begin: i64, length: u32) {
        let receipt = threads.watched.threads.borrow().receipt(task);
        let mut known = self.0.threads.borrow_mut();
        if known.is_none() {
            let kernel = self.0.device.upgrade().and_then(|device| device.notifier().ok());
            *known = kernel.map(|kernel| (Rc::clone(&threads.watched), Arc::new(kernel)));
        }
        if known.is_some() && begin >= 0 {
            self.0.reads.borrow_mut().lend(version as u64, begin as u64..begin as u64 + u64::from(length), Box::new(receipt));
        }
    }

    #[napi]
    pub fn fill(&self, env: Env, version: i64, begin: i64, parts: Array<'_>) -> Result<()> {
        // SAFETY: JavaScript keeps the parts unchanged until the task of the loan is reported.
        let parts = unsafe { views_of(&env, &parts) }?.into_iter().map(|view| Box::new(view) as Part).collect();
        self.0.reads.borrow_mut().fill(version as u64, begin as u64, parts);
        self.0.answer();
        self.0.change(|_| ());
        Ok(())
    }

    #[napi]
    pub fn withdraw(&self, version: i64, begin: i64) {
        self.0.reads.borrow_mut().withdraw(version as u64, begin as u64);
        self.0.answer();
        self.0.change(|_| ());
    }

    #[napi]
    pub fn take_progress(&self) -> Option<Vec<f64>> {
        Some(std::mem::take(&mut self.0.reads.borrow_mut().progress)).filter(|progress| !progress.is_empty())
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
