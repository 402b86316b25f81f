//! The computations of a read. Their input is verified, but a plan or a chunk may still be wrong.

use cfs_erasure::Code;
use cfs_reduce::{Codec, decompress};

/// A compressed chunk among the stored bytes of a read.
pub struct Chunk {
    pub stored_offset: usize,
    pub stored_bytes: usize,
    pub raw_bytes: usize,
    pub codec: u8,
}

/// Fills `target` with the raw bytes of the chunks, one after the other. `stored` is one range in
/// several parts.
pub fn unpack(stored: &[&[u8]], chunks: &[Chunk], mut target: &mut [u8]) -> Option<()> {
    let mut joined = Vec::new();
    for &Chunk { stored_offset, stored_bytes, raw_bytes, codec } in chunks {
        let (mut at, end) = (0, stored_offset.checked_add(stored_bytes)?);
        let mut pieces = stored.iter().filter_map(|part| {
            let begin = at;
            at += part.len();
            let (from, to) = (stored_offset.max(begin), end.min(at));
            (from < to).then(|| &part[from - begin..to - begin])
        });
        let mut bytes = pieces.next()?;
        if bytes.len() < stored_bytes {
            joined.clear();
            [bytes].into_iter().chain(pieces).for_each(|piece| joined.extend_from_slice(piece));
            bytes = joined.get(..stored_bytes)?;
        }
        decompress(Codec::try_from(codec).ok()?, bytes, target.split_off_mut(..raw_bytes)?).ok()?;
    }
    target.is_empty().then_some(())
}

/// Computes the blocks of one fragment from the same blocks of k others. An absent one is empty.
pub fn rebuild(data_count: usize, fragments: &[&[u8]], wanted: usize, target: &mut [u8]) -> Option<()> {
    let present: Vec<_> = fragments.iter().map(|&blocks| (!blocks.is_empty()).then_some(blocks)).collect();
    Code::new(data_count, present.len().checked_sub(data_count)?).ok()?.rebuild(&present, &[wanted], &mut [target]).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use cfs_reduce::{Compressor, Preference, compress_bound};

    #[test]
    fn chunks_unpack_wherever_the_parts_are_cut_and_wrong_ones_fail() {
        let raw: Vec<_> = (0..5000u32).map(|at| (at % 7) as u8).collect();
        let mut stored = vec![0; 3 + compress_bound(raw.len())];
        let (codec, length) = Compressor::default().compress(Preference::Lz4, &raw, &mut stored[3..]).unwrap().unwrap();
        stored.truncate(3 + length);
        let chunk = || Chunk { stored_offset: 3, stored_bytes: length, raw_bytes: raw.len(), codec: codec as u8 };
        let mut target = vec![0; 2 * raw.len()];
        for cut in 0..=stored.len() {
            target.fill(9);
            assert_eq!(unpack(&[&stored[..cut], &stored[cut..]], &[chunk(), chunk()], &mut target), Some(()));
            assert_eq!(target, raw.repeat(2));
        }
        let wrong = [
            Chunk { stored_offset: usize::MAX, ..chunk() },
            Chunk { stored_bytes: length + 1, ..chunk() },
            Chunk { raw_bytes: raw.len() + 1, ..chunk() },
            Chunk { raw_bytes: raw.len() - 1, ..chunk() },
            Chunk { codec: 9, ..chunk() },
        ];
        assert!(wrong.into_iter().all(|other| unpack(&[&stored], &[chunk(), other], &mut target).is_none()));
    }

    #[test]
    fn a_fragment_is_rebuilt_only_from_enough_others() {
        let (data, mut parity, mut target) = ([[1; 64], [2; 64]], [0; 64], [0; 64]);
        Code::new(2, 1).unwrap().encode(&[&data[0], &data[1]], &mut [&mut parity]).unwrap();
        assert_eq!((rebuild(2, &[&[], &data[1], &parity], 0, &mut target), target), (Some(()), data[0]));
        assert_eq!(rebuild(2, &[&[], &[], &parity], 0, &mut target), None);
        assert_eq!(rebuild(4, &[&[], &data[1], &parity], 0, &mut target), None);
    }
}
