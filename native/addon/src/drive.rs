//! Binding of cfs-drive: the drive threads of a server, and the descriptor by which they wake it.

// The registration that uses everything here is left out of test builds.
#![cfg_attr(test, allow(dead_code))]

use crate::data::view_of;
use crate::sectors::SectorBinding;
use crate::threads::{WatchedThreads, sockets_of};
use crate::watch::Watched;
use crate::wire::WireBinding;
use cfs_data::View;
use cfs_drive::{Cipher, DriveCipher, Extent, Maps, Options, Piece, Place, Service};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::rc::Rc;
use std::sync::Arc;

#[napi(object)]
pub struct DriveOptions {
    pub threads_max: u32,
    pub push_bytes: u32,
    pub read_bytes: u32,
    pub files_max: u32,
    pub sockets: Option<String>,
}

/// Empty lists are left out, because most news have only one, and each costs the event loop.
#[napi(object)]
pub struct DriveNews {
    pub links: Option<Vec<u32>>,
    pub loans: Option<Vec<u32>>,
    /// The numbers of orders, and their proofs.
    pub checked: Option<Vec<u32>>,
    pub proofs: Option<Vec<Buffer>>,
    /// The number and the errno of each write, in turns.
    pub stored: Option<Vec<u32>>,
    pub unordered: Option<i64>,
    pub failure: Option<String>,
}

/// Where fragments are written.
#[napi(object)]
pub struct StorePlace {
    pub fd: i32,
    pub offset: i64,
    pub container: i64,
    /// On a raw device: the offset and the length of each piece, in turns.
    pub pieces: Option<Vec<i64>>,
}

#[napi]
pub struct MapsBinding {
    maps: Arc<Maps>,
}

#[napi]
impl MapsBinding {
    #[napi(constructor)]
    pub fn new(bytes_max: i64) -> Self {
        Self { maps: Arc::new(Maps::new(bytes_max as usize)) }
    }

    #[napi]
    pub fn set(&self, container: i64, extents: &[f64]) {
        let extent_of = |words: &[f64]| Extent { logical: words[0] as u32, block: words[1] as u64, count: words[2] as u32 };
        self.maps.set(container as u64, extents.chunks_exact(3).map(extent_of).collect());
    }

    #[napi]
    pub fn has(&self, container: i64) -> bool {
        self.maps.has(container as u64)
    }
}

#[napi]
pub struct DriveBinding {
    /// None once closed.
    watched: Rc<WatchedThreads<Option<Service>>>,
}

#[napi]
impl DriveBinding {
    #[napi(constructor)]
    pub fn new(env: Env, options: DriveOptions, on_news: Function<'_, (), ()>) -> Result<Self> {
        let service = Service::new(Options {
            threads_max: options.threads_max as usize,
            push_bytes: options.push_bytes as usize,
            read_bytes: options.read_bytes as usize,
            files_max: options.files_max as usize,
            sockets: sockets_of(options.sockets.as_deref()),
        })?;
        let watched = WatchedThreads::open(env, service.poll_fd(), on_news, Some(service), |service| *service = None)?;
        Ok(Self { watched })
    }

    /// Returns the number of the link.
    #[napi]
    pub fn adopt(&self, wire: &WireBinding, stream: i32) -> Result<u32> {
        let mut service = self.watched.threads.borrow_mut();
        wire.hand_over(service.as_mut().ok_or_else(|| Error::from_reason("the drive threads have ended"))?, stream)
    }

    #[napi]
    pub fn set_key(&self, key: &[u8]) -> Result<()> {
        let key = key.try_into().map_err(|_| Error::from_reason("the key of tickets has 32 bytes"))?;
        self.with(|service| service.set_key(key));
        Ok(())
    }

    #[napi]
    pub fn lend(&self, drive_id: &[u8], folder: i32, loan: u32, cipher: Option<&SectorBinding>, maps: Option<&MapsBinding>) {
        let xts = cipher.map(|cipher| Arc::clone(&cipher.xts));
        let decrypt = xts.map(|xts| -> DriveCipher { Box::new(move |bytes, file, offset| xts.decrypt(bytes, file, offset).is_ok()) });
        self.with(|service| service.lend(drive_id, folder, maps.map(|maps| Arc::clone(&maps.maps)), loan, decrypt));
    }

    #[napi]
    pub fn recall(&self, drive_id: &[u8], loan: u32) {
        self.with(|service| service.recall(drive_id, loan));
    }

    #[napi]
    pub fn order(&self, name: &[u8], order: u32, seed: &[u8]) {
        self.with(|service| service.pushes().order(name, order, seed));
    }

    #[napi]
    pub fn release(&self, name: &[u8], order: u32) {
        self.with(|service| service.pushes().release(name, order));
    }

    #[napi]
    pub fn expire(&self, look: i64) {
        self.with(|service| service.pushes().expire(look as u64));
    }

    /// Empty if the fragment is gone.
    #[napi]
    pub fn copy(&self, order: u32) -> Buffer {
        self.with(|service| service.pushes().copy(order)).unwrap_or_default().into()
    }

    /// False: nothing is written, and no news follow.
    #[napi]
    pub fn store(&self, number: u32, orders: Vec<u32>, place: StorePlace, cipher: Option<&SectorBinding>) -> bool {
        let StorePlace { fd, offset, container, pieces } = place;
        let words = pieces.unwrap_or_default();
        let pieces = words.chunks_exact(2).map(|pair| Piece { offset: pair[0] as u64, length: pair[1] as usize }).collect();
        let xts = cipher.map(|cipher| Arc::clone(&cipher.xts));
        let encrypt = xts.map(|xts| -> Cipher { Box::new(move |bytes, offset| xts.encrypt(bytes, container as u64, offset).is_ok()) });
        let place = Place { fd, offset: offset as u64, pieces, encrypt };
        offset >= 0 && words.iter().all(|&word| word >= 0) && self.with(|service| service.store(number, &orders, place))
    }

    #[napi]
    pub fn take_news(&self) -> DriveNews {
        let news = self.with(Service::take_news);
        let (checked, proofs) = news.checked.into_iter().map(|(order, proof)| (order, Buffer::from(proof))).unzip();
        let stored = news.stored.into_iter().flat_map(|(number, errno)| [number, errno as u32]).collect();
        DriveNews {
            links: some(news.links),
            loans: some(news.loans),
            checked: some(checked),
            proofs: some(proofs),
            stored: some(stored),
            unordered: news.unordered.map(|look| look as i64),
            failure: news.failure,
        }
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
        self.watched.threads.borrow().as_ref().map(work).unwrap_or_default()
    }
}

pub struct ProofTask {
    fragment: View,
    seed: Vec<u8>,
}

impl Task for ProofTask {
    type Output = Option<Vec<u8>>;
    type JsValue = Option<Buffer>;

    fn compute(&mut self) -> Result<Self::Output> {
        Ok(cfs_drive::proof_of(self.fragment.as_ref(), &self.seed))
    }

    fn resolve(&mut self, _: Env, proof: Self::Output) -> Result<Self::JsValue> {
        Ok(proof.map(Buffer::from))
    }
}

/// fragment-proof.ts keeps the fragment until the task has ended.
#[napi]
pub fn prove_fragment(env: Env, fragment: Unknown, seed: &[u8]) -> Result<AsyncTask<ProofTask>> {
    Ok(AsyncTask::new(ProofTask { fragment: view_of(&env, fragment)?, seed: seed.to_vec() }))
}

fn some<T>(list: Vec<T>) -> Option<Vec<T>> {
    (!list.is_empty()).then_some(list)
}
