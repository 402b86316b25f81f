//! Safe owners of the handles. A database closes when its last view and scan are dropped.

use crate::Result;
use crate::cache::Cache;
use crate::encryption::{Encryption, random_bytes};
use crate::entries::{DELETE, push_field, take_entry};
use crate::ffi::*;
use crate::pages::{Page, PageForm, push_packed};
use crate::tuning::tombstones_of_thread;
use crate::value_files::{Pin, ValueFile, ValueFiles};
use crate::value_format::{Pointer, Tag, ValueRule, account_key, rule_key};
use crate::value_writer::{Tables, ValueUsage, ValueWriter};
use std::borrow::Cow;
use std::ffi::{CStr, CString, c_char};
use std::ptr::null_mut;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// A handle, and the function that frees it.
pub(crate) struct Owned(pub Handle, pub unsafe extern "C" fn(Handle));

// SAFETY: RocksDB ties no handle to a thread.
unsafe impl Send for Owned {}
// SAFETY: databases and caches lock themselves, nobody changes options, and no other is shared.
unsafe impl Sync for Owned {}

impl Drop for Owned {
    fn drop(&mut self) {
        // SAFETY: the function fits the handle, which has no other owner.
        unsafe { self.1(self.0) }
    }
}

pub(crate) fn checked<T>(call: impl FnOnce(ErrorOut) -> T) -> Result<T> {
    let mut error = null_mut();
    let result = call(&mut error);
    take_error(error).map(|()| result)
}

/// It is null, or RocksDB has returned it.
fn take_error(error: *mut c_char) -> Result<()> {
    if error.is_null() {
        return Ok(());
    }
    let _text = Owned(error.cast(), rocksdb_free);
    // SAFETY: RocksDB has allocated a C string there.
    Err(unsafe { CStr::from_ptr(error) }.to_string_lossy().into_owned())
}

pub(crate) fn c_string(text: &str) -> Result<CString> {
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
    pub(crate) handle: Owned,
    writer: Mutex<Writer>,
    newest: Owned,
    /// As `newest`, but no file is read.
    cached: Owned,
    files: Arc<ValueFiles>,
    /// Empty while all values are in the tables.
    rule: OnceLock<(Tag, ValueRule)>,
    /// Fields are dropped in their order, so it outlives the handle.
    _env: Option<Owned>,
}

struct Writer {
    /// All writes use this one, because a new batch would have to grow again.
    batch: Owned,
    /// The first write makes it, so a database that is only read removes no value file.
    values: Option<ValueWriter>,
}

pub struct WriteOptions {
    /// A batch with so many bytes for the tables is flushed, and spares the write-ahead log.
    pub table_bytes_min: usize,
    /// The first rule that a database gets stays for its life.
    pub rule: Option<ValueRule>,
    /// The batch also empties one value file.
    pub must_collect: bool,
}

pub struct Written {
    pub is_table: bool,
    pub usage: ValueUsage,
}

struct Batch<'a> {
    database: &'a Database,
    handle: &'a Owned,
}

impl Tables for Batch<'_> {
    fn pointer(&self, key: &[u8]) -> Result<Option<Pointer>> {
        Ok(self.database.record(&self.database.newest, key, |record| self.database.pointer(key, record))?.flatten())
    }

    fn set(&self, key: &[u8], value: Option<&[u8]>) {
        // SAFETY: the writer is locked, and the batch copies keys and values.
        unsafe {
            match value {
                Some(value) => rocksdb_writebatch_put(self.handle.0, key.as_ptr(), key.len(), value.as_ptr(), value.len()),
                None => rocksdb_writebatch_delete(self.handle.0, key.as_ptr(), key.len()),
            }
        }
    }
}

impl Batch<'_> {
    fn fill<'a>(&self, lists: impl Iterator<Item = &'a [u8]>, values: &mut Option<ValueWriter>, must_collect: bool) -> Result<()> {
        if must_collect && let Some(values) = values {
            values.collect(self)?;
        }
        for mut list in lists {
            while !list.is_empty() {
                let (key, value) = take_entry(&mut list).ok_or("Invalid argument: a batch ends inside an entry")?;
                match values {
                    Some(values) => values.set(self, key, value)?,
                    None => self.set(key, value),
                }
            }
        }
        values.as_mut().map_or(Ok(()), |values| values.finish(self))
    }

    /// Returns whether it became a table.
    fn commit(&self, table_bytes_min: usize) -> Result<bool> {
        let database = self.database.handle.0;
        // SAFETY: all arguments outlive the calls.
        unsafe {
            let is_table = bytes_of(self.handle, rocksdb_writebatch_data).len() >= table_bytes_min;
            let options = Owned(rocksdb_writeoptions_create(), rocksdb_writeoptions_destroy);
            rocksdb_writeoptions_set_sync(options.0, u8::from(!is_table));
            rocksdb_writeoptions_disable_WAL(options.0, is_table.into());
            checked(|error| rocksdb_write(database, options.0, self.handle.0, error))?;
            if is_table {
                let options = Owned(rocksdb_flushoptions_create(), rocksdb_flushoptions_destroy);
                rocksdb_flushoptions_set_wait(options.0, 1);
                checked(|error| rocksdb_flush(database, options.0, error))?;
            }
            Ok(is_table)
        }
    }
}

impl Database {
    /// `options` is an option string of RocksDB: `name=value;name=value`.
    /// With the library, files get hints of lifetime. With a key too, they are encrypted.
    pub fn open(path: &str, options: &str, cache: &Cache, env: Option<(Encryption, Option<[u8; 32]>)>) -> Result<Self> {
        let files = Arc::new(ValueFiles::new(path, env.as_ref().and_then(|(library, key)| key.map(|key| library.cipher(key)))));
        let (path, text) = (c_string(path)?, c_string(options)?);
        // SAFETY: all arguments outlive the calls, and the database copies its options.
        let mut database = unsafe {
            let (base, options) = (cache.options(), Owned(rocksdb_options_create(), rocksdb_options_destroy));
            checked(|error| rocksdb_get_options_from_string(base.0, text.as_ptr(), options.0, error))?;
            let _env = env.map(|(library, key)| match key {
                Some(key) => Owned((library.encrypt_files)(options.0, &key), library.destroy_env),
                None => Owned((library.hint_files)(options.0), library.destroy_env),
            });
            let handle = Owned(checked(|error| rocksdb_open(options.0, path.as_ptr(), error))?, rocksdb_close);
            let writer = Mutex::new(Writer { batch: Owned(rocksdb_writebatch_create(), rocksdb_writebatch_destroy), values: None });
            let cached = read_options(null_mut());
            rocksdb_readoptions_set_read_tier(cached.0, BLOCK_CACHE_TIER);
            Self { handle, writer, newest: read_options(null_mut()), cached, files, rule: OnceLock::new(), _env }
        };
        if let Some(rule) = database.record(&database.newest, &rule_key(), ValueRule::decode)? {
            database.rule = rule.ok_or("Corruption: the rule of the value files is damaged")?.into();
        }
        Ok(database)
    }

    /// Removes the files of a database that nobody has open.
    pub fn destroy(path: &str) -> Result<()> {
        let name = c_string(path)?;
        // SAFETY: all arguments outlive the call.
        unsafe {
            let options = Owned(rocksdb_options_create(), rocksdb_options_destroy);
            checked(|error| rocksdb_destroy_db(options.0, name.as_ptr(), error))?;
        }
        ValueFiles::new(path, None).remove_all()
    }

    pub fn has_value_rule(&self) -> bool {
        self.rule.get().is_some()
    }

    /// Writes the entries of all lists atomically, and syncs them. No write may follow a failed
    /// one.
    pub fn write<'a>(self: &Arc<Self>, lists: impl Iterator<Item = &'a [u8]>, options: &WriteOptions) -> Result<Written> {
        let Writer { batch, values } = &mut *self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        // SAFETY: the writer is locked.
        unsafe { rocksdb_writebatch_clear(batch.0) };
        let batch = Batch { database: self, handle: batch };
        if let Some(rule) = options.rule.filter(|_| !self.has_value_rule()) {
            let tag = random_bytes()?;
            batch.set(&rule_key(), Some(&rule.encode(&tag)));
            self.rule.get_or_init(|| (tag, rule));
        }
        if let Some(&rule) = self.rule.get().filter(|_| values.is_none()) {
            let accounts = Arc::new(View::newest(Arc::clone(self))).scan(account_key(0), account_key(u64::MAX)).run(u32::MAX)?;
            *values = Some(ValueWriter::new(Arc::clone(&self.files), rule, &accounts.list)?);
        }
        batch.fill(lists, values, options.must_collect).inspect_err(|_| values.iter_mut().for_each(ValueWriter::abandon))?;
        let is_table = batch.commit(options.table_bytes_min)?;
        if is_table && let Some(values) = values {
            values.remove_empty();
        }
        Ok(Written { is_table, usage: values.as_ref().map(ValueWriter::usage).unwrap_or_default() })
    }

    /// Whether a get would read no file. It is only a hint: RocksDB answers with an empty value
    /// where it would have to open a table.
    pub fn is_in_memory(&self, key: &[u8]) -> bool {
        let is_whole = |record: &[u8]| !record.is_empty() && self.pointer(key, record).is_none();
        self.record(&self.cached, key, is_whole).is_ok_and(|found| found != Some(false))
    }

    /// Lends what the tables have to `take`: a value or a pointer.
    fn record<T>(&self, options: &Owned, key: &[u8], take: impl FnOnce(&[u8]) -> T) -> Result<Option<T>> {
        // SAFETY: all arguments outlive the call, and the value is used while it is pinned.
        unsafe {
            let found = checked(|error| rocksdb_get_pinned(self.handle.0, options.0, key.as_ptr(), key.len(), error))?;
            Ok((!found.is_null()).then(|| take(bytes_of(&Owned(found, rocksdb_pinnableslice_destroy), rocksdb_pinnableslice_value))))
        }
    }

    fn pointer(&self, key: &[u8], record: &[u8]) -> Option<Pointer> {
        let (tag, _) = self.rule.get().filter(|(_, rule)| rule.covers(key))?;
        Pointer::decode(record, tag)
    }

    fn value<'a>(&self, key: &[u8], record: &'a [u8], last: &mut Option<ValueFile>) -> Result<Cow<'a, [u8]>> {
        self.pointer(key, record).map_or(Ok(Cow::Borrowed(record)), |pointer| self.files.read(&pointer, last).map(Cow::Owned))
    }
}

/// Reads the newest content of a database, or a snapshot of it.
pub struct View {
    /// It goes before the database, so it removes no file of one that is opened later.
    _pin: Option<Pin>,
    pub database: Arc<Database>,
    /// Null for the newest content.
    snapshot: Handle,
    options: Owned,
}

// SAFETY: a snapshot never changes, and any thread may release it.
unsafe impl Send for View {}
// SAFETY: as above.
unsafe impl Sync for View {}

fn read_options(snapshot: Handle) -> Owned {
    // SAFETY: the snapshot is null, or that of a view which outlives the use of these options.
    unsafe {
        let options = Owned(rocksdb_readoptions_create(), rocksdb_readoptions_destroy);
        rocksdb_readoptions_set_verify_checksums(options.0, 1);
        rocksdb_readoptions_set_snapshot(options.0, snapshot);
        options
    }
}

impl View {
    pub fn newest(database: Arc<Database>) -> Self {
        Self { _pin: None, database, snapshot: null_mut(), options: read_options(null_mut()) }
    }

    pub fn snapshot(database: Arc<Database>) -> Self {
        // SAFETY: the database is open as long as this view holds it.
        let (snapshot, pin) = database.files.pin(|| unsafe { rocksdb_create_snapshot(database.handle.0) });
        Self { _pin: Some(pin), database, snapshot, options: read_options(snapshot) }
    }

    /// Lends the value to `take`. None: the key does not exist.
    pub fn get<T>(&self, key: &[u8], mut take: impl FnMut(&[u8]) -> T) -> Result<Option<T>> {
        let database = &self.database;
        let found = database.record(&self.options, key, |record| database.value(key, record, &mut None).map(|value| take(&value)))?;
        match found {
            // A write may have removed the file since the pointer was read. A snapshot keeps it.
            Some(Err(_)) if self.snapshot.is_null() => Self::snapshot(Arc::clone(database)).get(key, take),
            found => found.transpose(),
        }
    }

    /// Reads the keys of a list of entries by one MultiGet. Returns only the fields of their
    /// values. `DELETE` stands for a key that does not exist.
    pub fn get_many(&self, mut entries: &[u8]) -> Result<Vec<u8>> {
        let mut keys = Vec::new();
        while !entries.is_empty() {
            keys.push(take_entry(&mut entries).ok_or("Invalid argument: a list of keys ends inside an entry")?.0);
        }
        let (addresses, key_bytes): (Vec<_>, Vec<_>) = keys.iter().map(|key| (key.as_ptr(), key.len())).unzip();
        let count = keys.len();
        let (mut found, mut sizes, mut errors) = (vec![null_mut(); count], vec![0; count], vec![null_mut(); count]);
        // A snapshot keeps the value files that the records point to.
        let own = self.snapshot.is_null().then(|| Self::snapshot(Arc::clone(&self.database)));
        let (database, options) = (&self.database, own.as_ref().unwrap_or(self).options.0);
        // SAFETY: all lists have this length, and they and the keys outlive the call.
        unsafe {
            let (found, sizes, errors) = (found.as_mut_ptr(), sizes.as_mut_ptr(), errors.as_mut_ptr());
            rocksdb_multi_get(database.handle.0, options, count, addresses.as_ptr(), key_bytes.as_ptr(), found, sizes, errors);
        }
        // All of them are freed, also after the first error.
        let records: Vec<_> = found.into_iter().map(|record| Owned(record.cast(), rocksdb_free)).collect();
        let outcomes: Vec<_> = errors.into_iter().map(take_error).collect();
        outcomes.into_iter().collect::<Result<()>>()?;
        let (mut list, mut last_file) = (Vec::new(), None);
        for ((key, record), size) in keys.iter().zip(&records).zip(sizes) {
            if record.0.is_null() {
                list.extend_from_slice(&DELETE);
            } else {
                // SAFETY: RocksDB has allocated so many bytes there.
                let record = unsafe { std::slice::from_raw_parts(record.0.cast(), size) };
                push_field(&mut list, &database.value(key, record, &mut last_file)?);
            }
        }
        Ok(list)
    }

    /// Prepares a scan of [begin, end). It shows the content of this moment, whenever it runs.
    pub fn scan(self: Arc<Self>, begin: Vec<u8>, end: Vec<u8>) -> Scan {
        let options = read_options(self.snapshot);
        // SAFETY: the scan keeps the bound, the options and the view longer than the iterator.
        let (iterator, pin) = self.database.files.pin(|| unsafe {
            // Scans of snapshots read everything once, so they leave the cache alone.
            rocksdb_readoptions_set_fill_cache(options.0, u8::from(self.snapshot.is_null()));
            rocksdb_readoptions_set_iterate_upper_bound(options.0, end.as_ptr(), end.len());
            Owned(rocksdb_create_iterator(self.database.handle.0, options.0), rocksdb_iter_destroy)
        });
        Scan { iterator, begin, _kept: (options, end, pin), view: self }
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
    _kept: (Owned, Vec<u8>, Pin),
    view: Arc<View>,
}

pub struct Scanned {
    pub list: Vec<u8>,
    /// Deleted entries that the scan had to pass.
    pub tombstone_count: u64,
}

impl Scan {
    /// The first `limit` entries as a list.
    pub fn run(self, limit: u32) -> Result<Scanned> {
        let tombstones_before = tombstones_of_thread();
        let iterator = &self.iterator;
        let mut list = Vec::new();
        let mut last_file = None;
        // SAFETY: only a valid iterator is read or moved, and its bytes are copied before it moves.
        unsafe {
            rocksdb_iter_seek(iterator.0, self.begin.as_ptr(), self.begin.len());
            for left in (0..limit).rev().take_while(|_| rocksdb_iter_valid(iterator.0) != 0) {
                let key = bytes_of(iterator, rocksdb_iter_key);
                push_field(&mut list, key);
                push_field(&mut list, &self.view.database.value(key, bytes_of(iterator, rocksdb_iter_value), &mut last_file)?);
                if left > 0 {
                    rocksdb_iter_next(iterator.0);
                }
            }
            checked(|error| rocksdb_iter_get_error(iterator.0, error))?;
        }
        Ok(Scanned { list, tombstone_count: tombstones_of_thread() - tombstones_before })
    }

    /// The first records, up to the one with which the page reaches `bytes_max`.
    pub fn page(self, form: PageForm, bytes_max: usize) -> Result<Page> {
        let iterator = &self.iterator;
        let (mut page, mut last_file) = (Page::default(), None);
        // SAFETY: only a valid iterator is read or moved, and its bytes are copied before it moves.
        unsafe {
            rocksdb_iter_seek(iterator.0, self.begin.as_ptr(), self.begin.len());
            while rocksdb_iter_valid(iterator.0) != 0 {
                let key = bytes_of(iterator, rocksdb_iter_key);
                if page.bytes.len() >= bytes_max {
                    page.next = Some(key.to_vec());
                    break;
                }
                let mut value = || self.view.database.value(key, bytes_of(iterator, rocksdb_iter_value), &mut last_file);
                match form {
                    PageForm::Writes => {
                        push_field(&mut page.bytes, key);
                        push_field(&mut page.bytes, &value()?);
                    }
                    PageForm::Deletes => {
                        push_field(&mut page.bytes, key);
                        page.bytes.extend_from_slice(&DELETE);
                    }
                    PageForm::Packed { prefix_bytes } => {
                        push_packed(&mut page.bytes, key.get(prefix_bytes..).ok_or("Invalid argument: a key lacks the prefix")?);
                        push_packed(&mut page.bytes, &value()?);
                    }
                }
                page.count += 1;
                rocksdb_iter_next(iterator.0);
            }
            checked(|error| rocksdb_iter_get_error(iterator.0, error))?;
        }
        Ok(page)
    }
}
