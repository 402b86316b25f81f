//! Sketches: three words of a chunk that similar chunks are likely to have too.
//!
//! Each word joins two MinHash values over the windows of the chunk. Two chunks that share the part
//! J of their windows agree in a word with the chance J². So one common paragraph seldom makes them
//! look similar.
//! A sketch is only a hint: other constants would cost savings against stored sketches, and never
//! correctness.

use crate::cdc::gear;

pub type Sketch = [u32; 3];

/// Of a chunk that was not sketched, or has too little variety. It is similar to nothing.
pub const NO_SKETCH: Sketch = [0; 3];

/// The content chooses one window in 64, so that a shifted copy chooses the same ones.
const SAMPLE_MASK: u32 = 63 << 26;
/// Odd, so that each one permutes the hashes.
const FACTORS: [[u32; 2]; 3] = [[0x9e37_79b1, 0x85eb_ca6b], [0xc2b2_ae35, 0x27d4_eb2f], [0x1656_67b1, 0xd3a2_646d]];

pub fn sketch(bytes: &[u8]) -> Sketch {
    let mut lowest = [[u32::MAX; 2]; 3];
    let mut hash = 0;
    for byte in bytes {
        hash = gear(hash, *byte);
        // The lower half depends on the last 32 bytes.
        let window = hash as u32;
        if window & SAMPLE_MASK == 0 {
            for (low, factor) in lowest.as_flattened_mut().iter_mut().zip(FACTORS.as_flattened()) {
                *low = (*low).min(window.wrapping_mul(*factor));
            }
        }
    }
    lowest.map(|[one, other]| one ^ other.rotate_left(16))
}

pub fn are_similar(one: &Sketch, other: &Sketch) -> bool {
    one.iter().zip(other).any(|(word, same)| *word != 0 && word == same)
}
