//! Safe owners of the handles. A database closes when its last view and scan are dropped.

use crate::Result;
use crate::encryption::Encryption;
use crate::entries::{push_field, take_entry};
use crate::ffi::*;
use std::ffi::{CStr, CString};
use std::ptr::null_mut;
use std::sync::{Arc, Mutex, PoisonError};

/// A handle, and the function that frees it.
struct Owned(Handle, unsafe extern "C" fn(Handle));

// SAFETY: RocksDB ties no handle to a thread.
unsafe impl Send for Owned {}
// SAFETY: only databases, which lock themselves, and options, which nobody changes, are shared.
unsafe impl Sync for Owned {}

impl Drop for Owned {
    fn drop(&mut self) {
        // SAFETY: the function fits the handle, which has no other owner.
        unsafe { self.1(self.0) }
    }
}

fn checked<T>(call: impl FnOnce(ErrorOut) -> T) -> Result<T> {
    let mut error = null_mut();
    let result = call(&mut error);
    if error.is_null() {
        return Ok(result);
    }
    let _text = Owned(error.cast(), rocksdb_free);
    // SAFETY: RocksDB has allocated a C string there.
    Err(unsafe { CStr::from_ptr(error) }.to_string_lossy().into_owned())
}

fn c_string(text: &str) -> Result<CString> {
    CString::new(text).map_err(|reason| format!("Invalid argument: {reason}"))
}

/// # Safety
/// `get` fits the handle, and the handle does not change while the result is used.
unsafe fn bytes_of(handle: &Owned, get: unsafe extern "C" fn(Handle, *mut usize) -> *const u8) -> &[u8] {
    let mut length = 0;
    // SAFETY: the caller's promise.
    unsafe {
        let address = get(handle.0, &mut length);
        if length == 0 { &[] } else { std::slice::from_raw_parts(address, length) }
    }
}

pub struct Database {
    handle: Owned,
    /// All writes use this one, because a new batch would have to grow again.
    batch: Mutex<Owned>,
    /// Fields are dropped in their order, so it outlives the handle.
    _env: Option<Owned>,
}

impl Database {
    /// `options` is an option string of RocksDB: `name=value;name=value`.
    pub fn open(path: &str, options: &str, encryption: Option<(Encryption, [u8; 32])>) -> Result<Self> {
        let (path, text) = (c_string(path)?, c_string(options)?);
        // SAFETY: all arguments outlive the calls, and the database copies its options.
        unsafe {
            let [base, options] = [(); 2].map(|()| Owned(rocksdb_options_create(), rocksdb_options_destroy));
            checked(|error| rocksdb_get_options_from_string(base.0, text.as_ptr(), options.0, error))?;
            let _env = encryption.map(|(library, key)| Owned((library.encrypt_files)(options.0, &key), library.destroy_env));
            let handle = Owned(checked(|error| rocksdb_open(options.0, path.as_ptr(), error))?, rocksdb_close);
            Ok(Self { handle, batch: Mutex::new(Owned(rocksdb_writebatch_create(), rocksdb_writebatch_destroy)), _env })
        }
    }

    /// Removes the files of a database that nobody has open.
    pub fn destroy(path: &str) -> Result<()> {
        let path = c_string(path)?;
        // SAFETY: all arguments outlive the call.
        unsafe {
            let options = Owned(rocksdb_options_create(), rocksdb_options_destroy);
            checked(|error| rocksdb_destroy_db(options.0, path.as_ptr(), error))
        }
    }

    /// Writes the entries of all lists atomically, and syncs them. `as_table` does that by a flush
    /// instead of the write-ahead log.
    pub fn write<'a>(&self, lists: impl Iterator<Item = &'a [u8]>, as_table: bool) -> Result<()> {
        // SAFETY: all arguments outlive the calls, and the batch copies keys and values.
        unsafe {
            let batch = self.batch.lock().unwrap_or_else(PoisonError::into_inner);
            rocksdb_writebatch_clear(batch.0);
            for mut list in lists {
                while !list.is_empty() {
                    match take_entry(&mut list).ok_or("Invalid argument: a batch ends inside an entry")? {
                        (key, Some(value)) => rocksdb_writebatch_put(batch.0, key.as_ptr(), key.len(), value.as_ptr(), value.len()),
                        (key, None) => rocksdb_writebatch_delete(batch.0, key.as_ptr(), key.len()),
                    }
                }
            }
            let options = Owned(rocksdb_writeoptions_create(), rocksdb_writeoptions_destroy);
            rocksdb_writeoptions_set_sync(options.0, u8::from(!as_table));
            rocksdb_writeoptions_disable_WAL(options.0, as_table.into());
            checked(|error| rocksdb_write(self.handle.0, options.0, batch.0, error))?;
            if !as_table {
                return Ok(());
            }
            let options = Owned(rocksdb_flushoptions_create(), rocksdb_flushoptions_destroy);
            rocksdb_flushoptions_set_wait(options.0, 1);
            checked(|error| rocksdb_flush(self.handle.0, options.0, error))
        }
    }
}

/// Reads the newest content of a database, or a snapshot of it.
pub struct View {
    pub database: Arc<Database>,
    /// Null for the newest content.
    snapshot: Handle,
    options: Owned,
}

// SAFETY: a snapshot never changes, and any thread may release it.
unsafe impl Send for View {}
// SAFETY: as above.
unsafe impl Sync for View {}

/// Readers of snapshots read everything once, so they leave the cache alone.
fn read_options(snapshot: Handle) -> Owned {
    // SAFETY: the snapshot is null, or that of a view which outlives the use of these options.
    unsafe {
        let options = Owned(rocksdb_readoptions_create(), rocksdb_readoptions_destroy);
        rocksdb_readoptions_set_verify_checksums(options.0, 1);
        rocksdb_readoptions_set_fill_cache(options.0, u8::from(snapshot.is_null()));
        rocksdb_readoptions_set_snapshot(options.0, snapshot);
        options
    }
}

impl View {
    pub fn newest(database: Arc<Database>) -> Self {
        Self { database, snapshot: null_mut(), options: read_options(null_mut()) }
    }

    pub fn snapshot(database: Arc<Database>) -> Self {
        // SAFETY: the database is open as long as this view holds it.
        let snapshot = unsafe { rocksdb_create_snapshot(database.handle.0) };
        Self { database, snapshot, options: read_options(snapshot) }
    }

    /// Lends the value to `take`. None: the key does not exist.
    pub fn get<T>(&self, key: &[u8], take: impl FnOnce(&[u8]) -> T) -> Result<Option<T>> {
        // SAFETY: all arguments outlive the call, and the value is used while it is pinned.
        unsafe {
            let found = checked(|error| rocksdb_get_pinned(self.database.handle.0, self.options.0, key.as_ptr(), key.len(), error))?;
            Ok((!found.is_null()).then(|| take(bytes_of(&Owned(found, rocksdb_pinnableslice_destroy), rocksdb_pinnableslice_value))))
        }
    }

    /// Prepares a scan of [begin, end). It shows the content of this moment, whenever it runs.
    pub fn scan(self: Arc<Self>, begin: Vec<u8>, end: Vec<u8>) -> Scan {
        let options = read_options(self.snapshot);
        // SAFETY: the scan keeps the bound, the options and the view longer than the iterator.
        let iterator = unsafe {
            rocksdb_readoptions_set_iterate_upper_bound(options.0, end.as_ptr(), end.len());
            Owned(rocksdb_create_iterator(self.database.handle.0, options.0), rocksdb_iter_destroy)
        };
        Scan { iterator, begin, _kept: (options, end, self) }
    }
}

impl Drop for View {
    fn drop(&mut self) {
        if !self.snapshot.is_null() {
            // SAFETY: the snapshot is of this database, and no scan uses it any more.
            unsafe { rocksdb_release_snapshot(self.database.handle.0, self.snapshot) }
        }
    }
}

/// Fields are dropped in their order, so the iterator goes first.
pub struct Scan {
    iterator: Owned,
    begin: Vec<u8>,
    _kept: (Owned, Vec<u8>, Arc<View>),
}

impl Scan {
    /// The first `limit` entries as a list.
    pub fn run(self, limit: u32) -> Result<Vec<u8>> {
        let iterator = &self.iterator;
        let mut list = Vec::new();
        // SAFETY: only a valid iterator is read or moved, and its bytes are copied before it moves.
        unsafe {
            rocksdb_iter_seek(iterator.0, self.begin.as_ptr(), self.begin.len());
            for left in (0..limit).rev().take_while(|_| rocksdb_iter_valid(iterator.0) != 0) {
                push_field(&mut list, bytes_of(iterator, rocksdb_iter_key));
                push_field(&mut list, bytes_of(iterator, rocksdb_iter_value));
                if left > 0 {
                    rocksdb_iter_next(iterator.0);
                }
            }
            checked(|error| rocksdb_iter_get_error(iterator.0, error))?;
        }
        Ok(list)
    }
}
