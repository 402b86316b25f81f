//! The cache of blocks of a database, which keeps it alive. Its size can change at any time.

use crate::database::Owned;
use crate::ffi::*;

pub struct Cache(Owned);

impl Cache {
    pub fn new(capacity_bytes: usize) -> Self {
        // SAFETY: the call takes no address.
        Self(Owned(unsafe { rocksdb_cache_create_lru(capacity_bytes) }, rocksdb_cache_destroy))
    }

    pub fn resize(&self, capacity_bytes: usize) {
        // SAFETY: a cache locks itself.
        unsafe { rocksdb_cache_set_capacity(self.0.0, capacity_bytes) }
    }

    pub fn used_bytes(&self) -> usize {
        // SAFETY: as above.
        unsafe { rocksdb_cache_get_usage(self.0.0) }
    }

    /// The default options of a database, with this cache.
    pub(crate) fn options(&self) -> Owned {
        // SAFETY: all arguments outlive the calls, which copy what they keep.
        unsafe {
            let options = Owned(rocksdb_options_create(), rocksdb_options_destroy);
            let tables = Owned(rocksdb_block_based_options_create(), rocksdb_block_based_options_destroy);
            rocksdb_block_based_options_set_block_cache(tables.0, self.0.0);
            rocksdb_options_set_block_based_table_factory(options.0, tables.0);
            options
        }
    }
}
