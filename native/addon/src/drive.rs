//! Binding of cfs-drive: the drive threads of a server, and the descriptor by which they wake it.

// The registration that uses everything here is left out of test builds.
#![cfg_attr(test, allow(dead_code))]

use crate::sectors::SectorBinding;
use crate::uv;
use crate::watch::{Watch, Watched};
use crate::wire::WireBinding;
use cfs_drive::{Decrypt, Service};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::cell::RefCell;
use std::ffi::c_int;
use std::rc::Rc;
use std::sync::Arc;

struct WatchedService {
    watch: Watch,
    /// None once closed.
    service: RefCell<Option<Service>>,
}

impl Watched for WatchedService {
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
            drop(self.service.borrow_mut().take());
        }
    }
}

#[napi(object)]
#[derive(Default)]
pub struct DriveNews {
    pub links: Vec<u32>,
    pub loans: Vec<u32>,
    pub failure: Option<String>,
}

#[napi]
pub struct DriveBinding {
    watched: Rc<WatchedService>,
}

#[napi]
impl DriveBinding {
    #[napi(constructor)]
    pub fn new(env: Env, threads_max: u32, on_news: Function<'_, (), ()>) -> Result<Self> {
        let service = Service::new(threads_max as usize)?;
        let watch = Watch::new(env.raw(), service.poll_fd(), on_news.raw())?;
        let watched = Rc::new(WatchedService { watch, service: RefCell::new(Some(service)) });
        Watch::adopt(Rc::<WatchedService>::clone(&watched))?;
        watched.watch.start(uv::READABLE);
        Ok(Self { watched })
    }

    /// Returns the number of the link.
    #[napi]
    pub fn adopt(&self, wire: &WireBinding, stream: i32) -> Result<u32> {
        let mut service = self.watched.service.borrow_mut();
        wire.hand_over(service.as_mut().ok_or_else(|| Error::from_reason("the drive threads have ended"))?, stream)
    }

    #[napi]
    pub fn set_key(&self, key: &[u8]) -> Result<()> {
        let key = key.try_into().map_err(|_| Error::from_reason("the key of tickets has 32 bytes"))?;
        self.with(|service| service.set_key(key));
        Ok(())
    }

    #[napi]
    pub fn lend(&self, drive_id: &[u8], container: i64, fd: i32, loan: u32, cipher: Option<&SectorBinding>) {
        let xts = cipher.map(|cipher| Arc::clone(&cipher.xts));
        let decrypt = xts.map(|xts| -> Decrypt { Box::new(move |bytes, offset| xts.decrypt(bytes, container as u64, offset).is_ok()) });
        self.with(|service| service.lend(drive_id, container as u64, fd, loan, decrypt));
    }

    #[napi]
    pub fn recall(&self, drive_id: &[u8], container: i64, loan: u32) {
        self.with(|service| service.recall(drive_id, container as u64, loan));
    }

    #[napi]
    pub fn take_news(&self) -> DriveNews {
        let news = self.with(Service::take_news);
        DriveNews { links: news.links, loans: news.loans, failure: news.failure }
    }

    /// Bytes and milliseconds of each read, in turns.
    #[napi]
    pub fn take_reads(&self) -> Float64Array {
        Float64Array::new(self.with(Service::take_reads).into_flattened())
    }

    #[napi]
    pub fn take_counts(&self, drive_id: &[u8]) -> Vec<u32> {
        self.with(|service| service.take_counts(drive_id)).to_vec()
    }

    #[napi]
    pub fn close(&self) {
        Watched::close(&*self.watched);
    }

    fn with<T: Default>(&self, work: impl FnOnce(&Service) -> T) -> T {
        self.watched.service.borrow().as_ref().map(work).unwrap_or_default()
    }
}
