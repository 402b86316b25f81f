//! Gives freed memory back to the kernel, and asks for huge pages.
//!
//! glibc keeps what is freed in the middle of its arenas: after bursts of small buffers (state, RocksDB's batches) a hundred MiB, forever.

use crate::views::writable_bytes;
use napi::bindgen_prelude::{AsyncTask, Unknown};
use napi::{Env, JsValue, Result, Task};
use napi_derive::napi;

const HUGE_PAGE_BYTES: usize = 2 << 20;

unsafe extern "C" {
    /// malloc_trim(3): 1 when memory was given back.
    fn malloc_trim(pad: usize) -> i32;
}

pub struct TrimTask;

impl Task for TrimTask {
    type Output = bool;
    type JsValue = bool;

    fn compute(&mut self) -> Result<bool> {
        // SAFETY: it touches free memory alone, under the allocator's own locks.
        Ok(unsafe { malloc_trim(0) } == 1)
    }

    fn resolve(&mut self, _env: Env, was_trimmed: bool) -> Result<bool> {
        Ok(was_trimmed)
    }
}

/// By a thread of the pool: it takes a millisecond for each few MiB.
#[napi(catch_unwind)]
pub fn trim_memory() -> AsyncTask<TrimTask> {
    AsyncTask::new(TrimTask)
}

/// Asks for huge pages below a Uint8Array, and returns the offset at which the first one begins. A
/// refusal of the kernel costs only speed.
#[napi]
pub fn advise_huge_pages(env: Env, view: Unknown<'_>) -> Result<u32> {
    let (address, length) = writable_bytes(env.raw(), view.raw())?;
    let skip = address.align_offset(HUGE_PAGE_BYTES).min(length);
    let whole = (length - skip) / HUGE_PAGE_BYTES * HUGE_PAGE_BYTES;
    // SAFETY: the range lies in the view, and this advice changes no byte.
    unsafe { libc::madvise(address.wrapping_add(skip).cast(), whole, libc::MADV_HUGEPAGE) };
    Ok(skip as u32)
}
