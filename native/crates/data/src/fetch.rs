//! A fetch of blocks, and the checks that fragment-reader.ts makes on the event loop.
//!
//! Invariant: blocks pass only with the checksums of a header that names their fragment.

use crate::lock;
use crate::reports::Outcome;
use crate::view::View;
use cfs_store::{BLOCK_BYTES, CRCS_OFFSET, FragmentHeader, first_bad_block};
use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// Their checksums take up to 8 MiB.
const KNOWN_MAX: usize = 2048;

/// What the plan says about a fragment, and its header must repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FragmentName {
    pub cluster_id: [u8; 16],
    pub segment_id: u64,
    pub generation: u32,
    pub index: u8,
    pub data_count: u8,
    pub parity_count: u8,
    pub fragment_bytes: u32,
}

pub struct Fetch {
    pub name: FragmentName,
    pub ticket: Vec<u8>,
    /// Counted from the start of the payload.
    pub first_block: usize,
    /// It has the length of whole blocks.
    pub target: View,
}

impl Fetch {
    pub(crate) fn checksums_in(&self, page: &[u8]) -> Option<Arc<[u8]>> {
        let header = FragmentHeader::decode(page).ok()?;
        let FragmentHeader { cluster_id, segment_id, generation, index, data_count, parity_count, fragment_bytes, .. } = header;
        let name = FragmentName { cluster_id, segment_id, generation, index, data_count, parity_count, fragment_bytes };
        (name == self.name).then(|| page[CRCS_OFFSET..][..4 * header.block_count()].into())
    }

    /// The range has whole blocks of the target.
    pub(crate) fn is_good(&self, range: Range<usize>, checksums: &[u8]) -> bool {
        let first_block = self.first_block + range.start / BLOCK_BYTES;
        are_good_blocks(&self.target.as_ref()[range], checksums, first_block)
    }

    /// The first `good_bytes` have passed with these checksums already.
    pub(crate) fn verify(&self, checksums: Option<Arc<[u8]>>, good_bytes: usize, known: &KnownChecksums) -> Outcome {
        let Some(checksums) = checksums else { return Outcome::WrongHeader };
        let blocks = self.target.as_ref();
        let is_good = self.is_good(good_bytes..blocks.len(), &checksums);
        let mut known = lock(&known.0);
        if known.len() >= KNOWN_MAX {
            known.clear();
        }
        if is_good && blocks.len() < self.name.fragment_bytes as usize {
            known.insert(self.name, checksums);
        } else {
            known.remove(&self.name);
        }
        if is_good { Outcome::Done } else { Outcome::WrongBlock }
    }
}

/// `checksums` are those of the whole payload.
pub fn are_good_blocks(blocks: &[u8], checksums: &[u8], first_block: usize) -> bool {
    blocks.len().is_multiple_of(BLOCK_BYTES) && first_bad_block(blocks, checksums, first_block, blocks.len() / BLOCK_BYTES) == Ok(None)
}

/// Of fragments that were read in part. A header for each part would cost a hard disk a seek.
#[derive(Default)]
pub(crate) struct KnownChecksums(Mutex<HashMap<FragmentName, Arc<[u8]>>>);

impl KnownChecksums {
    pub fn of(&self, name: &FragmentName) -> Option<Arc<[u8]>> {
        lock(&self.0).get(name).cloned()
    }
}
