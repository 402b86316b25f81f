//! Figures and settings of an open database. None of these calls changes its content.

use crate::Result;
use crate::database::{Database, Owned, c_string, checked};
use crate::ffi::*;
use std::ffi::{CStr, CString};

impl Database {
    /// None: this RocksDB does not know it, or it is no number.
    pub fn property(&self, name: &str) -> Option<u64> {
        let name = c_string(name).ok()?;
        // SAFETY: the name outlives the call. The result is null, or a C string that we free.
        unsafe {
            let text = Owned(rocksdb_property_value(self.handle.0, name.as_ptr()).cast(), rocksdb_free);
            if text.0.is_null() { None } else { CStr::from_ptr(text.0.cast()).to_str().ok()?.parse().ok() }
        }
    }

    /// `options` has the form `name=value;name=value`, without braces.
    pub fn set_options(&self, options: &str) -> Result<()> {
        let (mut names, mut values) = (Vec::new(), Vec::new());
        for option in options.split(';') {
            let (name, value) = option.split_once('=').ok_or("Invalid argument: an option has no value")?;
            names.push(c_string(name)?);
            values.push(c_string(value)?);
        }
        let addresses = |texts: &[CString]| texts.iter().map(|text| text.as_ptr()).collect::<Vec<_>>();
        let (name_list, value_list) = (addresses(&names), addresses(&values));
        // SAFETY: both lists have this length, and all texts outlive the call.
        checked(|error| unsafe { rocksdb_set_options(self.handle.0, names.len() as _, name_list.as_ptr(), value_list.as_ptr(), error) })
    }

    /// The tables with keys of this range will move one level down, if the library can do that.
    pub fn suggest_compaction(&self, begin: &[u8], end: &[u8]) -> Result<()> {
        // SAFETY: the symbol is null or has this type, and the keys outlive the call.
        unsafe {
            let symbol = libc::dlsym(libc::RTLD_DEFAULT, c"rocksdb_suggest_compact_range".as_ptr());
            let Some(suggest) = std::mem::transmute::<Handle, Option<SuggestCompaction>>(symbol) else { return Ok(()) };
            checked(|error| suggest(self.handle.0, begin.as_ptr(), begin.len(), end.as_ptr(), end.len(), error))
        }
    }
}

/// The tombstones that all scans of this thread have passed.
pub fn tombstones_of_thread() -> u64 {
    // SAFETY: the context belongs to this thread, and does not leave it.
    unsafe {
        rocksdb_set_perf_level(PERF_LEVEL_COUNT);
        let context = Owned(rocksdb_perfcontext_create(), rocksdb_perfcontext_destroy);
        rocksdb_perfcontext_metric(context.0, DELETE_SKIPPED_COUNT)
    }
}
