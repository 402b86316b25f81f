//! Binding of cfs-files, and of the weights of a pool's code.

use napi::bindgen_prelude::{AsyncTask, Float64Array, Uint8Array};
use napi::{Env, Error, Result, Task};
use napi_derive::napi;
use std::panic::{AssertUnwindSafe, catch_unwind};

struct Buffers(Vec<Uint8Array>);

impl cfs_files::Memory for Buffers {
    fn bytes(&self, index: usize) -> &[u8] {
        &self.0[index]
    }

    fn bytes_mut(&mut self, index: usize) -> &mut [u8] {
        // SAFETY: the array is pinned, and JavaScript leaves it alone until the promise settles.
        unsafe { self.0[index].as_mut() }
    }
}

pub struct FilesTask {
    batch: Vec<u8>,
    buffers: Buffers,
}

impl Task for FilesTask {
    type Output = Vec<f64>;
    type JsValue = Float64Array;

    fn compute(&mut self) -> Result<Vec<f64>> {
        catch_unwind(AssertUnwindSafe(|| cfs_files::run(&self.batch, &mut self.buffers)))
            .map_err(|_| Error::from_reason("a batch of file calls is malformed"))
    }

    fn resolve(&mut self, _env: Env, results: Vec<f64>) -> Result<Float64Array> {
        Ok(Float64Array::new(results))
    }
}

#[napi(catch_unwind)]
pub fn run_file_batch(batch: &[u8], buffers: Vec<Uint8Array>) -> AsyncTask<FilesTask> {
    AsyncTask::new(FilesTask { batch: batch.to_vec(), buffers: Buffers(buffers) })
}

#[napi(catch_unwind)]
pub fn parity_weights(level: u8) -> Option<Uint8Array> {
    cfs_erasure::parity_weights(level).map(Uint8Array::new)
}

#[napi(catch_unwind)]
pub fn recovery_weights(lost: Vec<u8>, levels: Vec<u8>) -> Option<Uint8Array> {
    cfs_erasure::recovery_weights(&lost, &levels).map(Uint8Array::new)
}

#[napi(catch_unwind)]
pub fn try_lock(fd: i32) -> f64 {
    cfs_files::try_lock(fd)
}

#[napi(catch_unwind)]
pub fn open_backing(device: i32, fd: i32) -> f64 {
    cfs_files::open_backing(device, fd)
}

#[napi(catch_unwind)]
pub fn close_backing(device: i32, id: i32) -> f64 {
    cfs_files::close_backing(device, id)
}
