//! Digests that S3 clients ask for and Node lacks: two CRCs, and MD5 away from the JavaScript
//! thread.

// Without its registration, which test builds leave out, the whole binding looks unused.
#![cfg_attr(test, allow(dead_code))]

use crc_fast::{CrcAlgorithm, Digest as Crc};
use md5::{Digest, Md5};
use napi::bindgen_prelude::{AsyncTask, BigInt};
use napi::{Env, Result, Task};
use napi_derive::napi;
use std::cell::RefCell;
use std::sync::{Arc, Mutex, PoisonError};

/// The CRC32C of the bytes that gave `crc`, followed by these.
#[napi(catch_unwind, js_name = "extendCrc32c")]
pub fn extend_crc32c(bytes: &[u8], crc: u32) -> u32 {
    let mut running = Crc::new_with_init_state(CrcAlgorithm::Crc32Iscsi, (!crc).into());
    running.update(bytes);
    running.finalize() as u32
}

#[napi(catch_unwind, js_name = "extendCrc64Nvme")]
pub fn extend_crc64_nvme(bytes: &[u8], crc: BigInt) -> u64 {
    let mut running = Crc::new_with_init_state(CrcAlgorithm::Crc64Nvme, !crc.words.first().copied().unwrap_or(0));
    running.update(bytes);
    running.finalize()
}

pub struct Md5Task {
    state: Arc<Mutex<Md5>>,
    batch: Vec<u8>,
}

impl Task for Md5Task {
    type Output = ();
    type JsValue = ();

    fn compute(&mut self) -> Result<()> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).update(&self.batch);
        Ok(())
    }

    fn resolve(&mut self, _env: Env, _output: ()) -> Result<()> {
        Ok(())
    }
}

/// It copies its input, which is far quicker than hashing it. So no thread reads JavaScript's
/// memory.
#[napi(js_name = "BatchedMd5")]
#[derive(Default)]
pub struct BatchedMd5 {
    state: Arc<Mutex<Md5>>,
    /// In a cell, because napi keeps the object borrowed while its task runs.
    batch: RefCell<Vec<u8>>,
}

#[napi]
impl BatchedMd5 {
    #[napi(constructor)]
    pub fn new() -> BatchedMd5 {
        BatchedMd5::default()
    }

    /// Returns the size of the batch.
    #[napi(catch_unwind)]
    pub fn add(&self, bytes: &[u8]) -> f64 {
        let mut batch = self.batch.borrow_mut();
        batch.extend_from_slice(bytes);
        batch.len() as f64
    }

    /// Hashes the batch on a thread of Node's pool. The one before must have ended.
    #[napi(catch_unwind)]
    pub fn run(&self) -> AsyncTask<Md5Task> {
        AsyncTask::new(Md5Task { state: Arc::clone(&self.state), batch: self.batch.replace_with(|full| Vec::with_capacity(full.len())) })
    }

    /// Hashes the last batch here and frees it. The digest is in hexadecimal.
    #[napi(catch_unwind)]
    pub fn finish(&self) -> String {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner).clone();
        format!("{:x}", state.chain_update(self.batch.take()).finalize())
    }
}
