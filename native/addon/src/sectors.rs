//! AES-256-XTS on the sectors of a file, by the OpenSSL that Node exports.
//!
//! The tweak is the number of the sector and then that of the file, both 64 bits, little-endian.
//! Invariant: a sector of zeros stays zeros in both directions. Holes and the journal rely on that.

// Without its registration, which test builds leave out, the whole binding looks unused.
#![cfg_attr(test, allow(dead_code))]

use crate::views::{bytes_of, writable_bytes};
use napi::bindgen_prelude::{Array, ArrayBuffer, AsyncTask, Unknown};
use napi::{Env, Error, JsValue, Result, Task};
use napi_derive::napi;
use std::alloc::{Layout, alloc, dealloc};
use std::ffi::{c_char, c_int, c_void};
use std::ptr::null;
use std::sync::{Arc, Mutex, PoisonError};

pub type Handle = *const c_void;

unsafe extern "C" {
    pub fn EVP_CIPHER_fetch(library: Handle, name: *const c_char, properties: *const c_char) -> Handle;
    pub fn EVP_CIPHER_free(cipher: Handle);
    pub fn EVP_CIPHER_CTX_new() -> Handle;
    pub fn EVP_CIPHER_CTX_free(context: Handle);
    pub fn EVP_CipherInit_ex2(context: Handle, cipher: Handle, key: *const u8, iv: *const u8, encrypts: c_int, parameters: Handle)
    -> c_int;
    pub fn EVP_CipherUpdate(context: Handle, target: *mut u8, target_bytes: *mut c_int, source: *const u8, source_bytes: c_int) -> c_int;
}

const PAGE_BYTES: usize = 4096;
const SAME_DIRECTION: c_int = -1;
static ZEROS: [u8; PAGE_BYTES] = [0; PAGE_BYTES];

fn ensure(is_true: bool, problem: &str) -> Result<()> {
    if is_true { Ok(()) } else { Err(Error::from_reason(problem)) }
}

struct Context(Handle);

// SAFETY: OpenSSL ties no context to a thread.
unsafe impl Send for Context {}

impl Context {
    fn new(key: &[u8; 64], encrypts: bool) -> Result<Self> {
        // SAFETY: the key has the length of this cipher, and the context keeps its own share of it.
        unsafe {
            let (context, cipher) = (Self(EVP_CIPHER_CTX_new()), EVP_CIPHER_fetch(null(), c"AES-256-XTS".as_ptr(), null()));
            let is_ready =
                !context.0.is_null() && EVP_CipherInit_ex2(context.0, cipher, key.as_ptr(), null(), encrypts.into(), null()) == 1;
            EVP_CIPHER_free(cipher);
            ensure(is_ready, "OpenSSL refuses AES-256-XTS with this key").map(|()| context)
        }
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        // SAFETY: the context is ours, or null.
        unsafe { EVP_CIPHER_CTX_free(self.0) }
    }
}

pub struct Xts {
    key: [u8; 64],
    sector_bytes: usize,
    /// For decrypting and for encrypting. A new context costs more than a page does.
    spare: Mutex<[Vec<Context>; 2]>,
}

impl Xts {
    pub fn decrypt(&self, bytes: &mut [u8], file: u64, offset: u64) -> Result<()> {
        let target = bytes.as_mut_ptr();
        // SAFETY: the only source is the target, which is borrowed.
        unsafe { self.run(false, &[(target, bytes.len())], target, file, offset) }
    }

    pub fn encrypt(&self, bytes: &mut [u8], file: u64, offset: u64) -> Result<()> {
        let target = bytes.as_mut_ptr();
        // SAFETY: as in `decrypt`.
        unsafe { self.run(true, &[(target, bytes.len())], target, file, offset) }
    }

    /// # Safety
    /// The target has the length of all sources. It is the only source, or overlaps none.
    unsafe fn run(&self, encrypts: bool, sources: &[(*const u8, usize)], mut target: *mut u8, file: u64, offset: u64) -> Result<()> {
        let size = self.sector_bytes;
        let is_aligned = offset.is_multiple_of(size as u64) && sources.iter().all(|(_, length)| length.is_multiple_of(size));
        ensure(is_aligned, "a cipher takes whole sectors")?;
        let spare = || self.spare.lock().unwrap_or_else(PoisonError::into_inner);
        let known = spare()[usize::from(encrypts)].pop();
        let context = known.map_or_else(|| Context::new(&self.key, encrypts), Ok)?;
        let sectors = sources.iter().flat_map(|&(start, length)| (0..length).step_by(size).map(move |at| start.wrapping_add(at)));
        for (source, sector) in sectors.zip(offset / size as u64..) {
            let tweak = (u128::from(file) << 64 | u128::from(sector)).to_le_bytes();
            // SAFETY: both sectors lie in the memory that the caller has promised.
            unsafe {
                if std::slice::from_raw_parts(source, size) == &ZEROS[..size] {
                    target.write_bytes(0, size);
                } else {
                    let is_done = EVP_CipherInit_ex2(context.0, null(), null(), tweak.as_ptr(), SAME_DIRECTION, null()) == 1
                        && EVP_CipherUpdate(context.0, target, &mut 0, source, size as c_int) == 1;
                    ensure(is_done, "AES-256-XTS has failed")?;
                }
                target = target.add(size);
            }
        }
        spare()[usize::from(encrypts)].push(context);
        Ok(())
    }
}

pub struct SectorTask {
    xts: Arc<Xts>,
    encrypts: bool,
    sources: Vec<(*const u8, usize)>,
    target: *mut u8,
    file: u64,
    offset: u64,
}

// SAFETY: sector-cipher.ts keeps the memory until the task has ended.
unsafe impl Send for SectorTask {}

impl Task for SectorTask {
    type Output = ();
    type JsValue = ();

    fn compute(&mut self) -> Result<()> {
        // SAFETY: `SectorBinding::run` has compared the lengths, and the memory is kept.
        unsafe { self.xts.run(self.encrypts, &self.sources, self.target, self.file, self.offset) }
    }

    fn resolve(&mut self, _env: Env, _output: ()) -> Result<()> {
        Ok(())
    }
}

#[napi]
pub struct SectorBinding {
    pub(crate) xts: Arc<Xts>,
    inline_bytes_max: usize,
}

#[napi]
impl SectorBinding {
    #[napi(constructor, catch_unwind)]
    pub fn new(key: &[u8], sector_bytes: u32, inline_bytes_max: u32) -> Result<Self> {
        let key = key.try_into().map_err(|_| Error::from_reason("a key of AES-256-XTS has 64 bytes"))?;
        ensure(matches!(sector_bytes, 512 | 4096), "a sector has 512 or 4096 bytes")?;
        let xts = Arc::new(Xts { key, sector_bytes: sector_bytes as usize, spare: Mutex::default() });
        Ok(Self { xts, inline_bytes_max: inline_bytes_max as usize })
    }

    /// None: it is done already. Larger work goes to a thread of Node's pool.
    #[napi(catch_unwind)]
    pub fn run(
        &self,
        env: Env,
        encrypts: bool,
        sources: Array,
        target: Unknown,
        file: i64,
        offset: i64,
    ) -> Result<Option<AsyncTask<SectorTask>>> {
        let sources = (0..sources.len()).map(|index| bytes_of(env.raw(), sources.raw(), index)).collect::<Result<Vec<_>>>()?;
        let (target, length) = writable_bytes(env.raw(), target.raw())?;
        ensure(sources.iter().map(|source| source.1).sum::<usize>() == length, "sources and target differ in length")?;
        let mut task = SectorTask { xts: Arc::clone(&self.xts), encrypts, sources, target, file: file as u64, offset: offset as u64 };
        if length > self.inline_bytes_max { Ok(Some(AsyncTask::new(task))) } else { task.compute().map(|()| None) }
    }
}

/// Memory that begins at a page, as direct writes need it. It is not cleared.
#[napi(catch_unwind)]
pub fn page_memory(env: &Env, size: u32) -> Result<ArrayBuffer<'_>> {
    let layout = Layout::from_size_align(size.max(1) as usize, PAGE_BYTES).map_err(|reason| Error::from_reason(reason.to_string()))?;
    // SAFETY: the size is not 0, and the memory is freed once, when its ArrayBuffer is collected.
    unsafe {
        let start = alloc(layout);
        ensure(!start.is_null(), "out of memory")?;
        ArrayBuffer::from_external(env, start, size as usize, start, move |_, start| dealloc(start, layout))
    }
}
