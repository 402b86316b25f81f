//! Where the containers of a raw device lie, as far as the event loop has said.
//!
//! Invariant: the event loop changes a map before a block that has left it gets another owner. So a
//! read has only its own bytes if its places are the same after it as before.

use crate::request::BLOCK_BYTES;
use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

const BLOCK: u64 = BLOCK_BYTES as u64;
/// What a map costs beside its extents.
const ENTRY_BYTES: usize = 64;

/// Blocks in a row, both in the container and on the device.
#[derive(Clone, Copy)]
pub struct Extent {
    pub block: u64,
    pub logical: u32,
    pub count: u32,
}

/// Bytes of a file or a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Piece {
    pub offset: u64,
    pub length: usize,
}

#[derive(Default)]
struct State {
    maps: BTreeMap<u64, Box<[Extent]>>,
    bytes: usize,
    /// The next map to go is the first one from here on.
    hand: u64,
}

impl State {
    fn remove(&mut self, container: u64) {
        self.bytes -= self.maps.remove(&container).map_or(0, |extents| cost_of(&extents));
    }
}

fn cost_of(extents: &[Extent]) -> usize {
    ENTRY_BYTES + size_of_val(extents)
}

pub struct Maps {
    state: RwLock<State>,
    bytes_max: usize,
}

impl Maps {
    pub fn new(bytes_max: usize) -> Self {
        Self { state: RwLock::default(), bytes_max }
    }

    /// The extents ascend. Without any, the container is forgotten.
    pub fn set(&self, container: u64, extents: Box<[Extent]>) {
        let mut state = self.state.write().unwrap_or_else(PoisonError::into_inner);
        state.remove(container);
        if extents.is_empty() {
            return;
        }
        while state.bytes + cost_of(&extents) > self.bytes_max
            && let Some(next) = state.maps.range(state.hand..).next().or(state.maps.first_key_value()).map(|(&next, _)| next)
        {
            state.hand = next;
            state.remove(next);
        }
        state.bytes += cost_of(&extents);
        state.maps.insert(container, extents);
    }

    pub fn has(&self, container: u64) -> bool {
        self.state.read().unwrap_or_else(PoisonError::into_inner).maps.contains_key(&container)
    }

    /// None: the container is not known, or the range has a hole.
    pub fn locate(&self, container: u64, offset: u64, length: usize) -> Option<Vec<Piece>> {
        let state = self.state.read().unwrap_or_else(PoisonError::into_inner);
        let extents = state.maps.get(&container)?;
        let end_of = |extent: &Extent| (u64::from(extent.logical) + u64::from(extent.count)) * BLOCK;
        let mut rest = extents[extents.partition_point(|extent| end_of(extent) <= offset)..].iter();
        let (mut pieces, mut next, end) = (Vec::new(), offset, offset.checked_add(length as u64)?);
        while next < end {
            let extent = rest.next()?;
            let skipped = next.checked_sub(u64::from(extent.logical) * BLOCK)?;
            let length = end_of(extent).min(end).checked_sub(next).filter(|&length| length > 0)?;
            pieces.push(Piece { offset: extent.block.checked_mul(BLOCK)?.checked_add(skipped)?, length: length as usize });
            next += length;
        }
        Some(pieces).filter(|pieces| !pieces.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extents(list: &[(u32, u64, u32)]) -> Box<[Extent]> {
        list.iter().map(|&(logical, block, count)| Extent { block, logical, count }).collect()
    }

    #[test]
    fn a_range_is_found_only_if_all_of_it_has_a_place() {
        let maps = Maps::new(1 << 20);
        maps.set(7, extents(&[(0, 100, 4), (4, 1 << 33, 2), (8, 50, 1)]));
        let locate = |container, first: u64, count: usize| {
            let pieces = maps.locate(container, first * BLOCK, count * BLOCK_BYTES)?;
            Some(pieces.iter().map(|piece| (piece.offset / BLOCK, piece.length / BLOCK_BYTES)).collect::<Vec<_>>())
        };
        assert_eq!(locate(7, 1, 2), Some(vec![(101, 2)]));
        assert_eq!(locate(7, 3, 3), Some(vec![(103, 1), (1 << 33, 2)]));
        assert_eq!(locate(7, 8, 1), Some(vec![(50, 1)]));
        assert_eq!([locate(7, 5, 4), locate(7, 6, 1), locate(7, 8, 2), locate(7, 0, 0), locate(8, 0, 1)], [const { None }; 5]);
        maps.set(7, extents(&[]));
        assert!(!maps.has(7));
    }

    #[test]
    fn the_maps_keep_their_budget_and_the_newest_one() {
        let maps = Maps::new(10 * cost_of(&extents(&[(0, 0, 1)])));
        for container in (0..100).map(|at| at * 37 % 100) {
            maps.set(container, extents(&[(0, container, 1)]));
            assert!(maps.has(container));
        }
        assert_eq!((0..100).filter(|&container| maps.has(container)).count(), 10);
    }
}
