//! An offer says where a payload lies in the memory of its source. Numbers are little-endian.
//!
//! ```text
//! offer   | proof 16 | span | span | …      1 to 16 spans
//! span    | address 8 | key 8 | length 8 |
//! ```

use crate::proof::Proof;

pub const SPANS_MAX: usize = 16;

pub struct Span {
    pub address: u64,
    pub key: u64,
    pub length: usize,
}

pub struct Offer {
    pub proof: Proof,
    pub spans: Vec<Span>,
}

impl Offer {
    pub fn encode(&self) -> Vec<u8> {
        let numbers = self.spans.iter().flat_map(|span| [span.address, span.key, span.length as u64]);
        self.proof.into_iter().chain(numbers.flat_map(u64::to_le_bytes)).collect()
    }

    /// Returns None unless the spans have exactly `length` bytes together.
    pub fn decode(bytes: &[u8], length: usize) -> Option<Self> {
        let (&proof, rest) = bytes.split_first_chunk()?;
        let (numbers, []) = rest.as_chunks::<8>() else { return None };
        let (spans, []) = numbers.as_chunks::<3>() else { return None };
        let spans = spans.iter().map(|span| span.map(u64::from_le_bytes));
        let spans: Vec<_> = spans.map(|[address, key, length]| Span { address, key, length: length as usize }).collect();
        let is_bounded = (1..=SPANS_MAX).contains(&spans.len()) && spans.iter().all(|span| (1..=length).contains(&span.length));
        (is_bounded && spans.iter().map(|span| span.length).sum::<usize>() == length).then_some(Self { proof, spans })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_changed_offer_leads_outside_its_target_or_to_a_panic() {
        let offer = |lengths: &[usize]| {
            Offer { proof: [1; 16], spans: lengths.iter().map(|&length| Span { address: 2, key: 3, length }).collect() }.encode()
        };
        let good = offer(&[1, 299, 700]);
        for (at, byte) in (0..good.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
            let mut changed = good.clone();
            changed[at] = byte;
            let is_wrong = changed != good && at >= 16 && (at - 16) % 24 >= 16;
            assert!(Offer::decode(&changed[..at], 1000).is_none());
            assert_eq!(Offer::decode(&changed, 1000).map(|offer| offer.encode()), (!is_wrong).then_some(changed));
        }
        for lengths in [&[usize::MAX, 1001][..], &[0, 1000], &[50; 20]] {
            assert!(Offer::decode(&offer(lengths), 1000).is_none());
        }
    }
}
