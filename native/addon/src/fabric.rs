//! Binding of cfs-fabric: a source or a reader, and the descriptor by which its thread reports.

// The registration that uses everything here is left out of test builds.
#![cfg_attr(test, allow(dead_code))]

use crate::threads::WatchedThreads;
use crate::views::{bytes_of, writable_bytes};
use crate::watch::Watched;
use cfs_fabric::{End, Endpoint, Job, Lane, News, Prover, Reader, Source};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::ptr;
use std::rc::Rc;

#[napi(object)]
pub struct FabricOptions {
    pub provider: String,
    pub node: String,
    /// It is empty if payloads travel in clear.
    pub key: Uint8Array,
    /// It is 0 for a reader.
    pub window_bytes: u32,
}

#[napi(object)]
pub struct FabricNews {
    pub offers: Vec<Buffer>,
    pub fetched_count: u32,
    pub has_turn_ended: bool,
}

#[napi]
pub fn fabric_load() -> Result<()> {
    cfs_fabric::load().map_err(Error::from_reason)
}

#[napi]
pub struct FabricBinding {
    /// None once closed.
    watched: Rc<WatchedThreads<Option<Lane>>>,
    address: Vec<u8>,
}

/// native/src/fabric.ts explains the methods.
#[napi]
impl FabricBinding {
    #[napi(constructor)]
    pub fn new(env: Env, options: FabricOptions, on_news: Function<'_, (), ()>) -> Result<Self> {
        let prover = Prover::new(Some(&*options.key).filter(|key| !key.is_empty())).map_err(Error::from_reason)?;
        let endpoint = Endpoint::open(&options.provider, &options.node).map_err(Error::from_reason)?;
        let address = endpoint.address().to_vec();
        let end = match options.window_bytes {
            0 => End::Reader(Reader::new(endpoint, prover)),
            bytes => End::Source(Source::new(endpoint, prover, bytes as usize).map_err(Error::from_reason)?),
        };
        let lane = Lane::new(end).map_err(Error::from_reason)?;
        Ok(Self { watched: WatchedThreads::open(env, lane.poll_fd(), on_news, Some(lane), |lane| *lane = None)?, address })
    }

    #[napi]
    pub fn address(&self) -> Buffer {
        self.address.clone().into()
    }

    #[napi]
    pub fn connect(&self, address: &[u8]) -> Result<()> {
        self.with(|lane| lane.connect(address))?.map_err(Error::from_reason)
    }

    #[napi]
    pub fn offer(&self, env: Env, views: Array<'_>, is_lent: bool, is_verified: bool) -> Result<()> {
        let mut pieces = Vec::with_capacity(views.len() as usize);
        for index in 0..views.len() {
            let (address, length) = bytes_of(env.raw(), views.raw(), index)?;
            if length > 0 {
                pieces.push(ptr::slice_from_raw_parts(address, length));
            }
        }
        // SAFETY: JavaScript keeps the views alive and in place (fabric.ts).
        self.with(|lane| unsafe { lane.begin(Job::Offer { pieces, is_lent, is_verified }) })
    }

    #[napi]
    pub fn retire(&self, count: u32) {
        self.watched.threads.borrow().as_ref().inspect(|lane| lane.retire(count as usize));
    }

    #[napi]
    pub fn fetch(&self, env: Env, offer: &[u8], target: Unknown<'_>) -> Result<()> {
        let (address, length) = writable_bytes(env.raw(), target.raw())?;
        let job = Job::Fetch { offer: offer.to_vec(), target: ptr::slice_from_raw_parts_mut(address, length) };
        // SAFETY: JavaScript keeps the target alive and in place (fabric.ts).
        self.with(|lane| unsafe { lane.begin(job) })
    }

    #[napi]
    pub fn take_turn(&self) {
        self.watched.threads.borrow().as_ref().inspect(|lane| lane.take_turn());
    }

    #[napi]
    pub fn take_news(&self) -> Result<FabricNews> {
        let News { offers, fetched_count, has_turn_ended, failure } = self.with(|lane| lane.take_news())?;
        let offers = offers.into_iter().map(Buffer::from).collect();
        failure.map_or(Ok(FabricNews { offers, fetched_count, has_turn_ended }), |why| Err(Error::from_reason(why)))
    }

    #[napi]
    pub fn close(&self) {
        Watched::close(&*self.watched);
    }

    fn with<T>(&self, work: impl FnOnce(&mut Lane) -> T) -> Result<T> {
        self.watched.threads.borrow_mut().as_mut().map(work).ok_or_else(|| Error::from_reason("the endpoint is closed"))
    }
}
