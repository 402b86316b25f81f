//! Binding of cfs-rocks. All that can wait for a drive, except `get`, runs on Node's pool.

// Without its registration, which test builds leave out, the whole binding looks unused.
#![cfg_attr(test, allow(dead_code))]

use crate::views::writable_bytes;
use cfs_rocks::{Cache, Database, Encryption, Page, PageForm, Scanned, ValueRule, View, WriteOptions, Written, watched};
use napi::bindgen_prelude::{AsyncTask, Buffer, External, ToNapiValue, TypeName, Unknown};
use napi::{Env, Error, JsValue, Result, Task};
use napi_derive::napi;
use std::cell::RefCell;
use std::sync::Arc;

/// The work is dropped when it has run, so it holds no database when its promise settles.
pub struct Job<T> {
    work: Option<Work<T>>,
    /// Released on the JavaScript thread.
    inputs: Vec<Buffer>,
}

type Work<T> = Box<dyn FnOnce(&[Buffer]) -> cfs_rocks::Result<T> + Send>;

impl<T: Send + ToNapiValue + TypeName + 'static> Task for Job<T> {
    type Output = T;
    type JsValue = T;

    fn compute(&mut self) -> Result<T> {
        self.work.take().ok_or_else(closed)?(&self.inputs).map_err(Error::from_reason)
    }

    fn resolve(&mut self, _env: Env, output: T) -> Result<T> {
        Ok(output)
    }
}

fn job<T: Send + ToNapiValue + TypeName + 'static>(work: impl FnOnce() -> cfs_rocks::Result<T> + Send + 'static) -> AsyncTask<Job<T>> {
    AsyncTask::new(Job { work: Some(Box::new(|_| work())), inputs: Vec::new() })
}

fn closed() -> Error {
    Error::from_reason("Closed: the database is closed")
}

#[napi(catch_unwind)]
pub fn rocks_new_cache(capacity_bytes: f64) -> External<Arc<Cache>> {
    External::new(Arc::new(Cache::new(capacity_bytes as usize)))
}

#[napi(catch_unwind)]
pub fn rocks_resize_cache(cache: &External<Arc<Cache>>, capacity_bytes: f64) {
    cache.resize(capacity_bytes as usize);
}

#[napi(catch_unwind)]
pub fn rocks_cache_bytes(cache: &External<Arc<Cache>>) -> f64 {
    cache.used_bytes() as f64
}

#[napi(catch_unwind)]
pub fn rocks_open(
    path: String,
    options: String,
    cache: &External<Arc<Cache>>,
    library: String,
    key: Option<Buffer>,
) -> AsyncTask<Job<RocksView>> {
    let cache = Arc::clone(cache);
    let key = key.map(|key| <[u8; 32]>::try_from(&*key));
    job(move || {
        let env = match key {
            Some(key) => Some((Encryption::load(&library)?, Some(key.map_err(|_| "a key of AES-256 has 32 bytes")?))),
            None => Encryption::load(&library).ok().map(|library| (library, None)),
        };
        Ok(RocksView { view: Some(Arc::new(View::newest(Arc::new(Database::open(&path, &options, &cache, env)?)))).into() })
    })
}

/// Why the library cannot encrypt databases. None: it can.
#[napi(catch_unwind)]
pub fn rocks_encryption_problem(library: String) -> Option<String> {
    Encryption::load(&library).err()
}

#[napi(catch_unwind)]
pub fn rocks_destroy(path: String) -> AsyncTask<Job<()>> {
    job(move || Database::destroy(&path))
}

#[napi(object)]
pub struct RocksUnpacked {
    pub list: Buffer,
    pub used_bytes: u32,
}

#[napi(catch_unwind)]
pub fn rocks_unpack(prefix: Buffer, packed: Buffer) -> AsyncTask<Job<RocksUnpacked>> {
    let work = |inputs: &[Buffer]| {
        let (list, used_bytes) = cfs_rocks::unpack(&inputs[0], &inputs[1])?;
        Ok(RocksUnpacked { list: list.into(), used_bytes: used_bytes as u32 })
    };
    AsyncTask::new(Job { work: Some(Box::new(work)), inputs: vec![prefix, packed] })
}

#[napi(object)]
pub struct RocksPage {
    pub bytes: Buffer,
    pub count: u32,
    pub next: Option<Buffer>,
}

#[napi(object)]
pub struct RocksValueRule {
    pub key_offset: u32,
    pub key_byte: u8,
    pub value_bytes_min: u32,
}

#[napi(object)]
pub struct RocksWritten {
    pub is_table: bool,
    pub live_bytes: f64,
    pub dead_bytes: f64,
    pub empty_bytes: f64,
    pub table_bytes: f64,
}

#[napi]
pub struct RocksView {
    /// napi borrows the object as long as a task runs, so `close` cannot take `&mut self`.
    view: RefCell<Option<Arc<View>>>,
}

#[napi]
impl RocksView {
    fn view(&self) -> Result<Arc<View>> {
        self.view.borrow().clone().ok_or_else(closed)
    }

    /// `scratch` begins with the key, and the value follows it if it fits. Returns twice the length
    /// of the value, or -2, and one more if the read has waited for a drive.
    #[napi(catch_unwind)]
    pub fn get(&self, env: Env, scratch: Unknown, key_bytes: u32) -> Result<i32> {
        let (address, length) = writable_bytes(env.raw(), scratch.raw())?;
        if length <= key_bytes as usize {
            return Err(Error::from_reason("Invalid argument: the key is too long"));
        }
        // SAFETY: the array is an argument of this call, and no JavaScript runs meanwhile.
        let (key, rest) = unsafe { std::slice::from_raw_parts_mut(address, length) }.split_at_mut(key_bytes as usize);
        let copy = |value: &[u8]| {
            if let Some(target) = rest.get_mut(..value.len()) {
                target.copy_from_slice(value);
            }
            value.len() as i32
        };
        let view = self.view()?;
        let (found, has_waited) = watched(|| view.get(key, copy));
        Ok(2 * found.map_err(Error::from_reason)?.unwrap_or(-1) + i32::from(has_waited))
    }

    #[napi(catch_unwind)]
    pub fn is_in_memory(&self, key: &[u8]) -> Result<bool> {
        Ok(self.view()?.database.is_in_memory(key))
    }

    /// The values, and then one byte: whether it has waited for a drive.
    #[napi(catch_unwind)]
    pub fn get_many(&self, keys: Buffer) -> Result<AsyncTask<Job<Buffer>>> {
        let view = self.view()?;
        let work = move |inputs: &[Buffer]| {
            let (list, has_waited) = watched(|| view.get_many(&inputs[0]));
            let mut list = list?;
            list.push(has_waited.into());
            Ok(list.into())
        };
        Ok(AsyncTask::new(Job { work: Some(Box::new(work)), inputs: vec![keys] }))
    }

    #[napi(catch_unwind)]
    pub fn set_options(&self, options: String) -> Result<AsyncTask<Job<()>>> {
        let view = self.view()?;
        Ok(job(move || view.database.set_options(&options)))
    }

    #[napi(catch_unwind)]
    pub fn suggest_compaction(&self, begin: &[u8], end: &[u8]) -> Result<AsyncTask<Job<()>>> {
        let (view, begin, end) = (self.view()?, begin.to_vec(), end.to_vec());
        Ok(job(move || view.database.suggest_compaction(&begin, &end)))
    }

    /// The list of entries, and then the number of tombstones as an f64.
    #[napi(catch_unwind)]
    pub fn scan(&self, begin: &[u8], end: &[u8], limit: u32) -> Result<AsyncTask<Job<Buffer>>> {
        let scan = self.view()?.scan(begin.to_vec(), end.to_vec());
        Ok(job(move || {
            let Scanned { mut list, tombstone_count } = scan.run(limit)?;
            list.extend_from_slice(&(tombstone_count as f64).to_le_bytes());
            Ok(list.into())
        }))
    }

    #[napi(catch_unwind)]
    pub fn page(&self, begin: &[u8], end: &[u8], form: String, prefix_bytes: u32, bytes_max: u32) -> Result<AsyncTask<Job<RocksPage>>> {
        let form = match form.as_str() {
            "writes" => PageForm::Writes,
            "deletes" => PageForm::Deletes,
            "packed" => PageForm::Packed { prefix_bytes: prefix_bytes as usize },
            _ => return Err(Error::from_reason("Invalid argument: no such form of a page")),
        };
        let scan = self.view()?.scan(begin.to_vec(), end.to_vec());
        Ok(job(move || {
            let Page { bytes, count, next } = scan.page(form, bytes_max as usize)?;
            Ok(RocksPage { bytes: bytes.into(), count, next: next.map(Buffer::from) })
        }))
    }

    /// JavaScript leaves the lists unchanged until the promise settles.
    #[napi(catch_unwind)]
    pub fn write(
        &self,
        lists: Vec<Buffer>,
        table_bytes_min: u32,
        rule: Option<RocksValueRule>,
        must_collect: bool,
    ) -> Result<AsyncTask<Job<RocksWritten>>> {
        let view = self.view()?;
        let rule = rule.map(|RocksValueRule { key_offset, key_byte, value_bytes_min }| ValueRule { key_offset, key_byte, value_bytes_min });
        let options = WriteOptions { table_bytes_min: table_bytes_min as usize, rule, must_collect };
        let work = move |lists: &[Buffer]| {
            let Written { is_table, usage } = view.database.write(lists.iter().map(AsRef::as_ref), &options)?;
            Ok(RocksWritten {
                is_table,
                live_bytes: usage.live_bytes as f64,
                dead_bytes: usage.dead_bytes as f64,
                empty_bytes: usage.empty_bytes as f64,
                table_bytes: view.database.property("rocksdb.live-sst-files-size").unwrap_or(0) as f64,
            })
        };
        Ok(AsyncTask::new(Job { work: Some(Box::new(work)), inputs: lists }))
    }

    #[napi(catch_unwind)]
    pub fn has_value_rule(&self) -> Result<bool> {
        Ok(self.view()?.database.has_value_rule())
    }

    #[napi(catch_unwind)]
    pub fn snapshot(&self) -> Result<RocksView> {
        Ok(RocksView { view: Some(Arc::new(View::snapshot(Arc::clone(&self.view()?.database)))).into() })
    }

    #[napi(catch_unwind)]
    pub fn close(&self) -> AsyncTask<Job<()>> {
        let view = self.view.take();
        job(move || {
            drop(view);
            Ok(())
        })
    }
}
