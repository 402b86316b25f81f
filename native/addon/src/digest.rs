//! Digests that S3 clients ask for and Node lacks: two CRCs, and MD5 away from the JavaScript
//! thread.

// Without its registration, which test builds leave out, the whole binding looks unused.
#![cfg_attr(test, allow(dead_code))]

use crc_fast::{CrcAlgorithm, Digest as Crc};
use napi::bindgen_prelude::{AsyncTask, BigInt};
use napi::{Env, Result, Task};
use napi_derive::napi;
use std::cell::RefCell;
use std::ffi::c_int;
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

/// OpenSSL's `MD5_CTX`: four words of state, two of length, a block, and its fill.
type Md5Context = [u32; 23];

// Node exports its OpenSSL to addons. Its assembly is a third faster than MD5 in Rust, and MD5
// limits the speed of an upload.
unsafe extern "C" {
    fn MD5_Init(context: *mut Md5Context) -> c_int;
    fn MD5_Update(context: *mut Md5Context, bytes: *const u8, length: usize) -> c_int;
    fn MD5_Final(digest: *mut [u8; 16], context: *mut Md5Context) -> c_int;
}

struct Md5 {
    context: Md5Context,
    /// The memory of the batch before, because new memory costs a page fault for each 4 KiB.
    spare: Vec<u8>,
}

impl Default for Md5 {
    fn default() -> Md5 {
        let mut context = [0; 23];
        // SAFETY: the context has the size and the alignment of `MD5_CTX`.
        unsafe { MD5_Init(&raw mut context) };
        Md5 { context, spare: Vec::new() }
    }
}

impl Md5 {
    fn update(&mut self, mut batch: Vec<u8>) {
        // SAFETY: `MD5_Init` has prepared the context, and OpenSSL reads only the batch.
        unsafe { MD5_Update(&raw mut self.context, batch.as_ptr(), batch.len()) };
        batch.clear();
        self.spare = batch;
    }

    fn digest(&self) -> u128 {
        let (mut context, mut digest) = (self.context, [0; 16]);
        // SAFETY: the context is a copy of a prepared one, and a digest has 16 bytes.
        unsafe { MD5_Final(&raw mut digest, &raw mut context) };
        u128::from_be_bytes(digest)
    }
}

pub struct Md5Task {
    state: Arc<Mutex<Md5>>,
    batch: Vec<u8>,
}

impl Task for Md5Task {
    type Output = ();
    type JsValue = ();

    fn compute(&mut self) -> Result<()> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner).update(std::mem::take(&mut self.batch));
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
        let spare = std::mem::take(&mut self.state.lock().unwrap_or_else(PoisonError::into_inner).spare);
        AsyncTask::new(Md5Task { state: Arc::clone(&self.state), batch: self.batch.replace(spare) })
    }

    /// Hashes the last batch here and frees it. The digest is in hexadecimal.
    #[napi(catch_unwind)]
    pub fn finish(&self) -> String {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.update(self.batch.take());
        state.spare = Vec::new();
        format!("{:032x}", state.digest())
    }
}
