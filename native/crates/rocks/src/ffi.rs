//! Declarations of rocksdb/c.h. All handles are opaque.

use std::ffi::{c_char, c_int, c_void};

pub type Handle = *mut c_void;
pub type ErrorOut = *mut *mut c_char;
/// rocksdb_suggest_compact_range, which older libraries lack.
pub type SuggestCompaction = unsafe extern "C" fn(Handle, *const u8, usize, *const u8, usize, ErrorOut);

pub const BLOCK_CACHE_TIER: c_int = 1;
pub const PERF_LEVEL_COUNT: c_int = 2;
pub const DELETE_SKIPPED_COUNT: c_int = 11;

unsafe extern "C" {
    pub fn rocksdb_free(memory: Handle);
    pub fn rocksdb_options_create() -> Handle;
    pub fn rocksdb_options_destroy(options: Handle);
    pub fn rocksdb_get_options_from_string(base: Handle, text: *const c_char, options: Handle, error: ErrorOut);
    pub fn rocksdb_open(options: Handle, path: *const c_char, error: ErrorOut) -> Handle;
    pub fn rocksdb_close(db: Handle);
    pub fn rocksdb_destroy_db(options: Handle, path: *const c_char, error: ErrorOut);
    pub fn rocksdb_set_options(db: Handle, count: c_int, names: *const *const c_char, values: *const *const c_char, error: ErrorOut);
    pub fn rocksdb_property_value(db: Handle, name: *const c_char) -> *mut c_char;

    pub fn rocksdb_cache_create_lru(capacity_bytes: usize) -> Handle;
    pub fn rocksdb_cache_destroy(cache: Handle);
    pub fn rocksdb_cache_set_capacity(cache: Handle, capacity_bytes: usize);
    pub fn rocksdb_cache_get_usage(cache: Handle) -> usize;
    pub fn rocksdb_block_based_options_create() -> Handle;
    pub fn rocksdb_block_based_options_destroy(tables: Handle);
    pub fn rocksdb_block_based_options_set_block_cache(tables: Handle, cache: Handle);
    pub fn rocksdb_options_set_block_based_table_factory(options: Handle, tables: Handle);

    pub fn rocksdb_set_perf_level(level: c_int);
    pub fn rocksdb_perfcontext_create() -> Handle;
    pub fn rocksdb_perfcontext_destroy(context: Handle);
    pub fn rocksdb_perfcontext_metric(context: Handle, metric: c_int) -> u64;

    pub fn rocksdb_writeoptions_create() -> Handle;
    pub fn rocksdb_writeoptions_destroy(options: Handle);
    pub fn rocksdb_writeoptions_set_sync(options: Handle, is_on: u8);
    pub fn rocksdb_writeoptions_disable_WAL(options: Handle, is_on: c_int);
    pub fn rocksdb_writebatch_create() -> Handle;
    pub fn rocksdb_writebatch_destroy(batch: Handle);
    pub fn rocksdb_writebatch_clear(batch: Handle);
    pub fn rocksdb_writebatch_put(batch: Handle, key: *const u8, key_bytes: usize, value: *const u8, value_bytes: usize);
    pub fn rocksdb_writebatch_delete(batch: Handle, key: *const u8, key_bytes: usize);
    pub fn rocksdb_writebatch_data(batch: Handle, size_bytes: *mut usize) -> *const u8;
    pub fn rocksdb_write(db: Handle, options: Handle, batch: Handle, error: ErrorOut);
    pub fn rocksdb_flushoptions_create() -> Handle;
    pub fn rocksdb_flushoptions_destroy(options: Handle);
    pub fn rocksdb_flushoptions_set_wait(options: Handle, is_on: u8);
    pub fn rocksdb_flush(db: Handle, options: Handle, error: ErrorOut);

    pub fn rocksdb_create_snapshot(db: Handle) -> Handle;
    pub fn rocksdb_release_snapshot(db: Handle, snapshot: Handle);
    pub fn rocksdb_readoptions_create() -> Handle;
    pub fn rocksdb_readoptions_destroy(options: Handle);
    pub fn rocksdb_readoptions_set_verify_checksums(options: Handle, is_on: u8);
    pub fn rocksdb_readoptions_set_fill_cache(options: Handle, is_on: u8);
    pub fn rocksdb_readoptions_set_read_tier(options: Handle, tier: c_int);
    pub fn rocksdb_readoptions_set_snapshot(options: Handle, snapshot: Handle);
    pub fn rocksdb_readoptions_set_iterate_upper_bound(options: Handle, key: *const u8, key_bytes: usize);
    pub fn rocksdb_get_pinned(db: Handle, options: Handle, key: *const u8, key_bytes: usize, error: ErrorOut) -> Handle;
    pub fn rocksdb_multi_get(
        db: Handle,
        options: Handle,
        count: usize,
        keys: *const *const u8,
        key_bytes: *const usize,
        values: *mut *mut u8,
        value_bytes: *mut usize,
        errors: ErrorOut,
    );
    pub fn rocksdb_pinnableslice_value(slice: Handle, value_bytes: *mut usize) -> *const u8;
    pub fn rocksdb_pinnableslice_destroy(slice: Handle);

    pub fn rocksdb_create_iterator(db: Handle, options: Handle) -> Handle;
    pub fn rocksdb_iter_destroy(iterator: Handle);
    pub fn rocksdb_iter_seek(iterator: Handle, key: *const u8, key_bytes: usize);
    pub fn rocksdb_iter_next(iterator: Handle);
    pub fn rocksdb_iter_valid(iterator: Handle) -> u8;
    pub fn rocksdb_iter_key(iterator: Handle, key_bytes: *mut usize) -> *const u8;
    pub fn rocksdb_iter_value(iterator: Handle, value_bytes: *mut usize) -> *const u8;
    pub fn rocksdb_iter_get_error(iterator: Handle, error: ErrorOut);
}
