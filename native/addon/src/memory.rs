//! Gives freed memory back to the kernel, asks for huge pages, and lets the heap of V8 grow.
//!
//! glibc keeps what is freed in the middle of its arenas: after bursts of small buffers (state, RocksDB's batches) a hundred MiB, forever.

use crate::views::writable_bytes;
use napi::bindgen_prelude::{AsyncTask, Unknown};
use napi::{Env, JsValue, Result, Task};
use napi_derive::napi;
use std::ffi::c_void;
use std::ops::Range;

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

pub struct PopulateTask(Range<usize>);

impl Task for PopulateTask {
    type Output = ();
    type JsValue = ();

    fn compute(&mut self) -> Result<()> {
        // Each call holds a lock that mmap(2) of other threads needs, so the calls are short.
        for address in self.0.clone().step_by(HUGE_PAGE_BYTES) {
            // SAFETY: this advice changes no byte, and fails where nothing is mapped any more.
            unsafe { libc::madvise(address as *mut _, HUGE_PAGE_BYTES.min(self.0.end - address), libc::MADV_POPULATE_WRITE) };
        }
        Ok(())
    }

    fn resolve(&mut self, _env: Env, (): ()) -> Result<()> {
        Ok(())
    }
}

/// A thread of the pool has the kernel back a Uint8Array that begins at a page. Linux before 5.14
/// refuses that, which costs only speed.
#[napi]
pub fn populate_memory(env: Env, view: Unknown<'_>) -> Result<AsyncTask<PopulateTask>> {
    let (address, length) = writable_bytes(env.raw(), view.raw())?;
    Ok(AsyncTask::new(PopulateTask(address.addr()..address.addr() + length)))
}

type NearLimit = extern "C" fn(data: *mut c_void, limit_bytes: usize, first_limit_bytes: usize) -> usize;

// Methods of v8::Isolate (v8-isolate.h), which the node binary exports. Node-API has none of them.
unsafe extern "C" {
    #[link_name = "_ZN2v87Isolate10GetCurrentEv"]
    fn current_isolate() -> *mut c_void;
    #[link_name = "_ZN2v87Isolate24AddNearHeapLimitCallbackEPFmPvmmES1_"]
    fn add_near_heap_limit_callback(isolate: *mut c_void, callback: NearLimit, data: *mut c_void);
    #[link_name = "_ZN2v87Isolate36AutomaticallyRestoreInitialHeapLimitEd"]
    fn restore_heap_limit_below(isolate: *mut c_void, share: f64);
}

/// `data` is no address, but the highest limit.
extern "C" fn raised_limit(data: *mut c_void, limit_bytes: usize, _first_limit_bytes: usize) -> usize {
    limit_bytes.saturating_mul(2).min(data.addr()).max(limit_bytes)
}

/// Doubles the limit of the heap each time that V8 would otherwise end the process.
#[napi]
pub fn let_heap_grow(bytes_max: f64) {
    // SAFETY: JavaScript calls this, so the thread has an isolate. The callback only calculates.
    unsafe {
        let isolate = current_isolate();
        add_near_heap_limit_callback(isolate, raised_limit, std::ptr::without_provenance_mut(bytes_max as usize));
        restore_heap_limit_below(isolate, 0.5);
    }
}
