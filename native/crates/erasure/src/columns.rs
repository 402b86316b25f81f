//! The code of a pool: up to 250 data columns and 6 parity levels.
//!
//! Column c has the weight 1 / ((250 + l) ^ c) in level l. This Cauchy matrix does not depend on
//! the number of drives, so parity stays valid when drives or levels are added.

use crate::isal::{inverse, multiply, reciprocal};

const COLUMN_COUNT: u8 = 250;
const LEVEL_COUNT: u8 = 6;

fn weight(level: u8, column: u8) -> u8 {
    reciprocal((COLUMN_COUNT + level) ^ column)
}

/// The weight of each column in a parity level. None for a level that does not exist.
pub fn parity_weights(level: u8) -> Option<Vec<u8>> {
    (level < LEVEL_COUNT).then(|| (0..COLUMN_COUNT).map(|column| weight(level, column)).collect())
}

/// The weights of the 250 columns and then of the 6 levels, whose sum is the first lost column.
/// It takes as many different levels as columns are lost.
pub fn recovery_weights(lost: &[u8], levels: &[u8]) -> Option<Vec<u8>> {
    let is_in_range = lost.iter().all(|column| *column < COLUMN_COUNT) && levels.iter().all(|level| *level < LEVEL_COUNT);
    if !is_in_range || lost.is_empty() || lost.len() != levels.len() || lost.len() > LEVEL_COUNT.into() {
        return None;
    }
    let square = levels.iter().flat_map(|level| lost.iter().map(|column| weight(*level, *column))).collect();
    let mut weights = vec![0; 256];
    for (level, factor) in levels.iter().zip(inverse(square, lost.len())?) {
        weights[usize::from(COLUMN_COUNT + level)] = factor;
        for column in (0..COLUMN_COUNT).filter(|column| !lost.contains(column)) {
            weights[usize::from(column)] ^= multiply(factor, weight(*level, column));
        }
    }
    Some(weights)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sum(weights: &[u8], bytes: &[u8]) -> u8 {
        weights.iter().zip(bytes).fold(0, |sum, (weight, byte)| sum ^ multiply(*weight, *byte))
    }

    #[test]
    fn every_column_is_recovered_with_up_to_five_others_lost() {
        let mut stripe: Vec<u8> = (0..COLUMN_COUNT).map(|column| column.wrapping_mul(37) | 1).collect();
        for level in 0..LEVEL_COUNT {
            stripe.push(sum(&parity_weights(level).unwrap(), &stripe));
        }
        for first in 0..250 {
            for count in 1..=6 {
                let lost: Vec<u8> = (0..count).map(|at| ((first + at * 41) % 250) as u8).collect();
                let levels: Vec<u8> = (0..count).map(|at| ((first + at) % 6) as u8).collect();
                let weights = recovery_weights(&lost, &levels).unwrap();
                assert!(lost.iter().all(|column| weights[usize::from(*column)] == 0));
                assert_eq!(sum(&weights, &stripe), stripe[first]);
            }
        }
    }
}
