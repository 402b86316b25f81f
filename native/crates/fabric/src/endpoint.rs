//! An endpoint of libfabric for exactly one peer, and the memory that is registered with it.
//!
//! Each endpoint has a domain of its own, so its keys open nothing through any other endpoint.

use crate::Result;
use ring::rand::{SystemRandom, generate};
use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::os::fd::RawFd;
use std::ptr;
use std::sync::{OnceLock, PoisonError, RwLock, RwLockReadGuard};

type Raw = *mut c_void;

unsafe extern "C" {
    fn cfs_fi_load() -> *const c_char;
    fn cfs_fi_error_text(error: c_int) -> *const c_char;
    fn cfs_fi_open(provider: *const c_char, node: *const c_char, opened: &mut Raw) -> c_int;
    fn cfs_fi_stop(endpoint: Raw);
    fn cfs_fi_free(endpoint: Raw);
    fn cfs_fi_descriptor(endpoint: Raw) -> c_int;
    fn cfs_fi_address(endpoint: Raw, address: *mut u8, length: &mut usize) -> c_int;
    fn cfs_fi_connect(endpoint: Raw, address: *const u8) -> c_int;
    fn cfs_fi_register(
        endpoint: Raw,
        bytes: *const u8,
        length: usize,
        is_for_peer: bool,
        key: &mut u64,
        base: &mut u64,
        region: &mut Raw,
    ) -> c_int;
    fn cfs_fi_deregister(region: Raw);
    fn cfs_fi_read(endpoint: Raw, target: *mut u8, length: usize, region: Raw, address: u64, key: u64, id: usize) -> c_int;
    fn cfs_fi_completions(endpoint: Raw, ids: *mut usize, count: usize) -> c_int;
    fn cfs_fi_may_wait(endpoint: Raw) -> bool;
}

const ADDRESS_BYTES_MAX: usize = 256;
/// One call of `progress` asks the provider at most this often, so that its lane can close.
const ROUNDS_MAX: usize = 64;

type Addresses = BTreeSet<Vec<u8>>;

/// Of the open endpoints of shm. It does not map the queue of a peer in the same process again, so
/// a call would crash if that peer closed before or during it.
static OPEN: RwLock<Addresses> = RwLock::new(BTreeSet::new());
static LIBRARY: RwLock<()> = RwLock::new(());

/// The library frees its providers when the process exits. That waits for the result of this call.
pub(crate) fn hold_library() -> RwLockReadGuard<'static, ()> {
    LIBRARY.read().unwrap_or_else(PoisonError::into_inner)
}

extern "C" fn halt_threads() {
    std::mem::forget(LIBRARY.write());
}

/// Loads the library once. That can take half a second.
pub fn load() -> Result<()> {
    static LOADED: OnceLock<Result<()>> = OnceLock::new();
    // SAFETY: the call runs once, and returns null or a C string. The handler takes only a lock.
    let load = || unsafe {
        if let Some(why) = cfs_fi_load().as_ref() {
            return Err(CStr::from_ptr(why).to_string_lossy().into());
        }
        libc::atexit(halt_threads);
        Ok(())
    };
    LOADED.get_or_init(load).clone()
}

fn check(result: c_int, what: &str) -> Result<usize> {
    // SAFETY: the library is loaded, and has a C string for every number.
    usize::try_from(result).map_err(|_| format!("{what}: {}", unsafe { CStr::from_ptr(cfs_fi_error_text(result)) }.to_string_lossy()))
}

pub struct Endpoint {
    raw: Raw,
    address: Vec<u8>,
    is_shm: bool,
    peer_in_process: OnceCell<Vec<u8>>,
}

/// Registered memory. Its owner drops it before the endpoint.
pub(crate) struct Region {
    raw: Raw,
    pub key: u64,
    /// The peer uses this address for the first byte.
    pub base: u64,
}

impl Endpoint {
    /// `node` is the own address in the provider's notation. If it is empty, the provider chooses.
    pub fn open(provider: &str, node: &str) -> Result<Self> {
        load()?;
        let is_shm = provider == "shm";
        let [provider, node] = [provider, node].map(|text| CString::new(text).map_err(|error| error.to_string()));
        let mut raw = ptr::null_mut();
        // SAFETY: the library is loaded, and both strings live until the call returns.
        check(unsafe { cfs_fi_open(provider?.as_ptr(), node?.as_ptr(), &mut raw) }, "cannot open an endpoint")?;
        let mut endpoint = Self { raw, address: vec![0; ADDRESS_BYTES_MAX], is_shm, peer_in_process: OnceCell::new() };
        let mut length = ADDRESS_BYTES_MAX;
        // SAFETY: the endpoint is open, and the buffer has `length` bytes.
        check(unsafe { cfs_fi_address(raw, endpoint.address.as_mut_ptr(), &mut length) }, "the endpoint has no address")?;
        endpoint.address.truncate(length);
        if endpoint.is_shm() {
            OPEN.write().unwrap_or_else(PoisonError::into_inner).insert(endpoint.address.clone());
        }
        Ok(endpoint)
    }

    pub fn address(&self) -> &[u8] {
        &self.address
    }

    pub(crate) fn is_shm(&self) -> bool {
        self.is_shm
    }

    /// It becomes readable when the provider has work. shm and EFA have none.
    pub(crate) fn descriptor(&self) -> Option<RawFd> {
        // SAFETY: the endpoint is open.
        Some(unsafe { cfs_fi_descriptor(self.raw) }).filter(|&fd| fd >= 0)
    }

    pub fn connect(&self, address: &[u8]) -> Result<()> {
        // The first two bytes are the family of a socket address, or part of a fixed prefix.
        if address.len() != self.address.len() || address.get(..2) != self.address.get(..2) {
            return Err("the peer has another kind of address".into());
        }
        let open = OPEN.read().unwrap_or_else(PoisonError::into_inner);
        if open.contains(address) {
            self.peer_in_process.get_or_init(|| address.to_vec());
        }
        let mut padded = address.to_vec();
        padded.resize(ADDRESS_BYTES_MAX + 1, 0);
        // SAFETY: the endpoint is open. The buffer is longer than any address, and ends with a
        // zero.
        check(unsafe { cfs_fi_connect(self.raw, padded.as_ptr()) }, "cannot use the address of the peer").map(drop)
    }

    /// A peer in this process stays open as long as the result lives.
    fn hold_peer(&self) -> Result<Option<RwLockReadGuard<'static, Addresses>>> {
        let Some(peer) = self.peer_in_process.get() else { return Ok(None) };
        let open = OPEN.read().unwrap_or_else(PoisonError::into_inner);
        if open.contains(peer) { Ok(Some(open)) } else { Err("the peer has closed its endpoint".into()) }
    }

    /// With `is_for_peer` the peer may read the bytes. Without it, own reads may fill them.
    ///
    /// # Safety
    /// The bytes stay in place until the region is dropped.
    pub(crate) unsafe fn register(&self, bytes: *const [u8], is_for_peer: bool) -> Result<Region> {
        let mut key = u64::from_le_bytes(generate(&SystemRandom::new()).map_err(|_| "the kernel gave no random bytes")?.expose());
        let (mut base, mut raw) = (0, ptr::null_mut());
        // SAFETY: the endpoint is open, and the caller keeps the bytes.
        let result = unsafe { cfs_fi_register(self.raw, bytes.cast(), bytes.len(), is_for_peer, &mut key, &mut base, &mut raw) };
        check(result, "cannot register memory (see ulimit -l)")?;
        Ok(Region { raw, key, base })
    }

    /// Begins a read. Returns false if the provider cannot take it now.
    ///
    /// # Safety
    /// `target` lies in `region`, which lives until the read has finished or `stop` was called.
    pub(crate) unsafe fn read(&self, target: *mut [u8], region: &Region, address: u64, key: u64, id: usize) -> Result<bool> {
        let _peer = self.hold_peer()?;
        // SAFETY: the endpoint is open, and the caller keeps the target.
        let result = unsafe { cfs_fi_read(self.raw, target.cast(), target.len(), region.raw, address, key, id) };
        Ok(check(result, "cannot begin a read")? == 1)
    }

    /// Lets the provider work, and reports the id of each finished read.
    pub(crate) fn progress(&self, mut on_finished: impl FnMut(usize)) -> Result<()> {
        let _peer = self.hold_peer()?;
        let mut ids = [0; 64];
        for _ in 0..ROUNDS_MAX {
            // SAFETY: the endpoint is open, and an entry of its queue has the size of a pointer.
            let count = check(unsafe { cfs_fi_completions(self.raw, ids.as_mut_ptr(), ids.len()) }, "a read failed")?;
            ids[..count].iter().copied().for_each(&mut on_finished);
            // SAFETY: the endpoint is open.
            if count < ids.len() && unsafe { cfs_fi_may_wait(self.raw) } {
                break;
            }
        }
        Ok(())
    }

    /// Ends all transfers.
    ///
    /// # Safety
    /// Afterwards the caller only drops the regions and the endpoint.
    pub(crate) unsafe fn stop(&mut self) {
        OPEN.write().unwrap_or_else(PoisonError::into_inner).remove(&self.address);
        // SAFETY: the endpoint is open.
        unsafe { cfs_fi_stop(self.raw) }
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        // SAFETY: nothing uses the pointer afterwards.
        unsafe {
            self.stop();
            cfs_fi_free(self.raw);
        }
    }
}

impl Drop for Region {
    fn drop(&mut self) {
        // SAFETY: its domain is still open, and nothing uses the pointer afterwards.
        unsafe { cfs_fi_deregister(self.raw) }
    }
}
