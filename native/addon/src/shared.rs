//! Binding of cfs-local's shared files. Failures are errnos; native/src/shared-memory.ts turns them
//! into CfsErrors.

// The registration that uses everything here is left out of test builds.
#![cfg_attr(test, allow(dead_code))]

use cfs_local::SharedFile;
use napi::bindgen_prelude::*;
use napi::sys;
use napi_derive::napi;
use std::sync::Arc;

/// A mapped file; the lock on it goes with the last of this object and its ArrayBuffer.
#[napi]
pub struct SharedMemoryBinding {
    file: Option<Arc<SharedFile>>,
    /// 0, or why there is no file.
    errno: i32,
}

#[napi]
impl SharedMemoryBinding {
    /// A new file of `length` bytes; an existing one when that is 0.
    #[napi(constructor)]
    pub fn new(path: &[u8], length: u32) -> Self {
        Self::of(SharedFile::open(path, length as usize))
    }

    #[napi(factory)]
    pub fn part_of(fd: i32, offset: i64, length: u32) -> Self {
        Self::of(SharedFile::part_of(fd, offset, length as usize))
    }

    fn of(mapped: std::result::Result<SharedFile, i32>) -> Self {
        match mapped {
            Ok(file) => Self { file: Some(Arc::new(file)), errno: 0 },
            Err(errno) => Self { file: None, errno },
        }
    }

    #[napi]
    pub fn errno(&self) -> i32 {
        self.errno
    }

    /// All of the file as one ArrayBuffer. To be called once.
    #[napi(ts_return_type = "ArrayBuffer")]
    pub fn memory(&self, env: Env) -> Result<Unknown<'static>> {
        let Some(file) = &self.file else { return Err(Error::new(Status::InvalidArg, "no file is mapped".to_owned())) };
        let (pointer, length) = (file.pointer(), file.length());
        let mut value = std::ptr::null_mut();
        let hint = Arc::into_raw(Arc::clone(file)).cast_mut().cast();
        // SAFETY: the mapping's address is stable and it lives until release_file drops the Arc
        // given as hint.
        let status =
            unsafe { sys::napi_create_external_arraybuffer(env.raw(), pointer.cast(), length, Some(release_file), hint, &mut value) };
        if status != sys::Status::napi_ok {
            // SAFETY: the call failed, so the finalizer will not run; the Arc is ours again.
            drop(unsafe { Arc::from_raw(hint.cast::<SharedFile>()) });
            return Err(Error::new(Status::from(status), "cannot share the mapped file".to_owned()));
        }
        // SAFETY: value was made by the call above in this scope.
        Ok(unsafe { Unknown::from_raw_unchecked(env.raw(), value) })
    }

    #[napi]
    pub fn unlock(&self) {
        if let Some(file) = &self.file {
            file.unlock();
        }
    }

    /// 0, or why there are no pages for the range.
    #[napi]
    pub fn reserve(&self, offset: u32, length: u32) -> i32 {
        self.file.as_ref().map_or(self.errno, |file| file.reserve(offset as usize, length as usize).err().unwrap_or(0))
    }

    #[napi]
    pub fn release(&self, offset: u32, length: u32) {
        if let Some(file) = &self.file {
            file.release(offset, length);
        }
    }
}

unsafe extern "C" fn release_file(_env: sys::napi_env, _data: *mut std::ffi::c_void, hint: *mut std::ffi::c_void) {
    // SAFETY: the hint is the Arc that `memory` turned into a pointer; the engine calls this once.
    drop(unsafe { Arc::from_raw(hint.cast::<SharedFile>()) });
}
