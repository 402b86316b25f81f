//! Algebraic signatures: a check of the parity of a segment that moves no fragment.
//!
//! A signature is a weighted sum of the slices of a payload in GF(2^8). That is linear, as the
//! erasure code is. So the signatures of the parity are the parity of the signatures of the data.
//! The weights come from a seed. Wrong parity that was made without the seed passes with a chance
//! of about 2^-16, and never if only one byte is wrong.
//! Source: Schwarz and Miller, "Store, Forget, and Check" (ICDCS 2006).

use crate::header::BLOCK_BYTES;
use crate::verify::first_bad_block;
use cfs_erasure::add_weighted;
use cfs_reduce::hash;

pub const SIGNATURE_BYTES: usize = 1024;
/// The first pass reads the whole payload. Its sums stay in the first-level cache.
const WIDE_BYTES: usize = 8192;
const WIDE_SUMS: usize = 2;
const NARROW_BYTES: usize = 256;

pub fn signature(payload: &[u8], seed: &[u8]) -> [u8; SIGNATURE_BYTES] {
    sign(payload, seed, |_, _| ())
}

/// None unless the payload has whole blocks with these checksums. It comes from memory only once.
pub fn verified_signature(payload: &[u8], crcs: &[u8], seed: &[u8]) -> Option<[u8; SIGNATURE_BYTES]> {
    let mut is_good = payload.len().is_multiple_of(BLOCK_BYTES);
    let signature = sign(payload, seed, |offset, slice| {
        is_good &= first_bad_block(slice, crcs, offset / BLOCK_BYTES, slice.len() / BLOCK_BYTES) == Ok(None);
    });
    is_good.then_some(signature)
}

/// `look` gets each slice with its offset, while that slice lies in the cache.
fn sign(payload: &[u8], seed: &[u8], mut look: impl FnMut(usize, &[u8])) -> [u8; SIGNATURE_BYTES] {
    let hashes = std::iter::successors(Some(hash(seed)), |last| Some(hash(last)));
    let mut weights = hashes.flatten().filter(|weight| *weight != 0);
    let mut wide = [0; WIDE_SUMS * WIDE_BYTES];
    let mut narrow = [0; SIGNATURE_BYTES];
    for (index, slice) in payload.chunks(WIDE_BYTES).enumerate() {
        fold(slice, WIDE_BYTES, &mut weights, &mut wide);
        look(index * WIDE_BYTES, slice);
    }
    fold(&wide, NARROW_BYTES, &mut weights, &mut narrow);
    narrow
}

/// Adds each slice of `bytes` to each slice of `sums`, with a weight of its own.
fn fold(bytes: &[u8], slice_bytes: usize, weights: &mut impl Iterator<Item = u8>, sums: &mut [u8]) {
    for slice in bytes.chunks(slice_bytes) {
        for (sum, weight) in sums.chunks_mut(slice_bytes).zip(&mut *weights) {
            add_weighted(&mut sum[..slice.len()], weight, slice);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_block_in_any_place_gives_no_signature() {
        let payload: Vec<u8> = (0..5 * BLOCK_BYTES).map(|at| (at % 251) as u8).collect();
        let crcs: Vec<u8> = payload.chunks(BLOCK_BYTES).flat_map(|block| cfs_erasure::crc32c(block).to_le_bytes()).collect();
        assert_eq!(verified_signature(&payload, &crcs, b"seed"), Some(signature(&payload, b"seed")));
        for block in 0..5 {
            let mut wrong = payload.clone();
            wrong[block * BLOCK_BYTES + 7] ^= 1;
            assert_eq!(verified_signature(&wrong, &crcs, b"seed"), None);
        }
    }
}
