//! Algebraic signatures: a check of the parity of a segment that moves no fragment.
//!
//! A signature is a weighted sum of the slices of a payload in GF(2^8). That is linear, as the
//! erasure code is. So the signatures of the parity are the parity of the signatures of the data.
//! The weights come from a seed. Wrong parity that was made without the seed passes with a chance
//! of about 2^-16, and never if only one byte is wrong.
//! Source: Schwarz and Miller, "Store, Forget, and Check" (ICDCS 2006).

use cfs_erasure::add_weighted;
use cfs_reduce::hash;

pub const SIGNATURE_BYTES: usize = 1024;
/// The first pass reads the whole payload. Its sums stay in the first-level cache.
const WIDE_BYTES: usize = 8192;
const WIDE_SUMS: usize = 2;
const NARROW_BYTES: usize = 256;

pub fn signature(payload: &[u8], seed: &[u8]) -> [u8; SIGNATURE_BYTES] {
    let hashes = std::iter::successors(Some(hash(seed)), |last| Some(hash(last)));
    let mut weights = hashes.flatten().filter(|weight| *weight != 0);
    let mut wide = [0; WIDE_SUMS * WIDE_BYTES];
    let mut narrow = [0; SIGNATURE_BYTES];
    fold(payload, WIDE_BYTES, &mut weights, &mut wide);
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
