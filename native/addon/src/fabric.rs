//! Binding of cfs-fabric: a source or a reader, whose completion queue the event loop watches.

// The registration that uses everything here is left out of test builds.
#![cfg_attr(test, allow(dead_code))]

use crate::uv;
use crate::views::{bytes_of, writable_bytes};
use crate::watch::{Watch, Watched};
use cfs_fabric::{Endpoint, Prover, Reader, Source};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::cell::RefCell;
use std::ffi::c_int;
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

enum End {
    Source(Source),
    Reader(Reader),
    Closed,
}

impl End {
    fn endpoint(&self) -> Result<&Endpoint> {
        match self {
            Self::Source(source) => Ok(source.endpoint()),
            Self::Reader(reader) => Ok(reader.endpoint()),
            Self::Closed => Err(wrong_end()),
        }
    }
}

fn wrong_end() -> Error {
    Error::from_reason("the endpoint is closed, or has the other direction")
}

struct WatchedEnd {
    watch: Watch,
    end: Rc<RefCell<End>>,
}

impl Watched for WatchedEnd {
    fn watch(&self) -> &Watch {
        &self.watch
    }

    fn ready(&self, _events: c_int) {
        if !self.watch.call([]) {
            self.close();
        }
    }

    fn close(&self) {
        self.watch.close();
        self.end.replace(End::Closed);
    }
}

#[napi]
pub fn fabric_load() -> Result<()> {
    cfs_fabric::load().map_err(Error::from_reason)
}

#[napi]
pub struct FabricBinding {
    end: Rc<RefCell<End>>,
    watched: Option<Rc<WatchedEnd>>,
}

#[napi]
impl FabricBinding {
    #[napi(constructor)]
    pub fn new(env: Env, options: FabricOptions, on_ready: Function<'_, (), ()>) -> Result<Self> {
        let prover = Prover::new(Some(&*options.key).filter(|key| !key.is_empty())).map_err(Error::from_reason)?;
        let endpoint = Endpoint::open(&options.provider, &options.node).map_err(Error::from_reason)?;
        let descriptor = endpoint.descriptor();
        let end = Rc::new(RefCell::new(match options.window_bytes {
            0 => End::Reader(Reader::new(endpoint, prover)),
            bytes => End::Source(Source::new(endpoint, prover, bytes as usize).map_err(Error::from_reason)?),
        }));
        let Some(fd) = descriptor else { return Ok(Self { end, watched: None }) };
        let watched = Rc::new(WatchedEnd { watch: Watch::new(env.raw(), fd, on_ready.raw())?, end: Rc::clone(&end) });
        Watch::adopt(Rc::<WatchedEnd>::clone(&watched))?;
        watched.watch.start(uv::READABLE);
        Ok(Self { end, watched: Some(watched) })
    }

    #[napi]
    pub fn is_watched(&self) -> bool {
        self.watched.is_some()
    }

    #[napi]
    pub fn address(&self) -> Result<Buffer> {
        Ok(self.end.borrow().endpoint()?.address().to_vec().into())
    }

    #[napi]
    pub fn connect(&self, address: &[u8]) -> Result<()> {
        self.end.borrow().endpoint()?.connect(address).map_err(Error::from_reason)
    }

    /// Writes the offer to `output`, and returns its length. 0: the window is full.
    #[napi]
    pub fn offer(&self, env: Env, views: Array<'_>, is_lent: bool, is_verified: bool, output: Unknown<'_>) -> Result<u32> {
        let mut pieces = Vec::with_capacity(views.len() as usize);
        for index in 0..views.len() {
            let (address, length) = bytes_of(env.raw(), views.raw(), index)?;
            if length > 0 {
                // SAFETY: the array is an argument of this call, and keeps the view alive.
                pieces.push(unsafe { std::slice::from_raw_parts(address, length) });
            }
        }
        let (address, length) = writable_bytes(env.raw(), output.raw())?;
        let End::Source(source) = &mut *self.end.borrow_mut() else { return Err(wrong_end()) };
        // SAFETY: JavaScript keeps lent views alive and in place (fabric.ts).
        let offer = if is_lent { unsafe { source.lend(&pieces, is_verified) } } else { source.offer(&pieces) };
        let Some(offer) = offer.map_err(Error::from_reason)? else { return Ok(0) };
        if offer.len() > length {
            return Err(Error::from_reason("the output is too short for the offer"));
        }
        // SAFETY: the output is an argument of this call, and is long enough.
        unsafe { ptr::copy_nonoverlapping(offer.as_ptr(), address, offer.len()) };
        Ok(offer.len() as u32)
    }

    #[napi]
    pub fn retire(&self) {
        if let End::Source(source) = &mut *self.end.borrow_mut() {
            source.retire();
        }
    }

    #[napi]
    pub fn fetch(&self, env: Env, offer: &[u8], target: Unknown<'_>) -> Result<()> {
        let (address, length) = writable_bytes(env.raw(), target.raw())?;
        let End::Reader(reader) = &mut *self.end.borrow_mut() else { return Err(wrong_end()) };
        // SAFETY: JavaScript keeps the target alive and in place (fabric.ts).
        unsafe { reader.fetch(offer, ptr::slice_from_raw_parts_mut(address, length)) }.map_err(Error::from_reason)
    }

    #[napi]
    pub fn progress(&self) -> Result<u32> {
        match &mut *self.end.borrow_mut() {
            End::Source(source) => source.progress().map(|()| 0).map_err(Error::from_reason),
            End::Reader(reader) => reader.progress().map_err(Error::from_reason),
            End::Closed => Err(wrong_end()),
        }
    }

    #[napi]
    pub fn close(&self) {
        match &self.watched {
            Some(watched) => watched.close(),
            None => drop(self.end.replace(End::Closed)),
        }
    }
}
