//! A source and a reader on the providers that need no hardware, with honest and hostile offers.

use cfs_fabric::{Endpoint, Prover, Reader, Result, Source};
use std::collections::VecDeque;

const KEY: Option<&[u8]> = Some(&[7; 32]);
const WINDOW_BYTES: usize = 100_000;

struct Pair(Source, Reader);

impl Pair {
    fn of([near, far]: [Endpoint; 2], source_key: Option<&[u8]>, reader_key: Option<&[u8]>) -> Self {
        near.connect(far.address()).unwrap();
        far.connect(near.address()).unwrap();
        Self(Source::new(near, Prover::new(source_key).unwrap(), WINDOW_BYTES).unwrap(), Reader::new(far, Prover::new(reader_key).unwrap()))
    }

    fn tcp(source_key: Option<&[u8]>, reader_key: Option<&[u8]>) -> Self {
        Self::of([(); 2].map(|()| Endpoint::open("tcp;ofi_rxm", "127.0.0.1").unwrap()), source_key, reader_key)
    }

    fn shm(name: &str) -> Self {
        let open = |end| Endpoint::open("shm", &format!("fi_ns://cfs-fabric-{}-{name}-{end}", std::process::id())).unwrap();
        Self::of([0, 1].map(open), None, None)
    }

    fn offer(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.0.offer(&[bytes]).unwrap().unwrap()
    }

    /// Returns the content of the target also after a failure.
    fn fetch(&mut self, offer: &[u8], length: usize) -> (Result<()>, &'static [u8]) {
        let target = vec![0; length].leak();
        // SAFETY: the target is never freed.
        let result = unsafe { self.1.fetch(offer, target) }.and_then(|()| {
            while self.1.progress()? == 0 {
                self.0.progress()?;
            }
            Ok(())
        });
        (result, target)
    }
}

#[test]
fn payloads_arrive_while_the_window_wraps() {
    for mut pair in [Pair::tcp(KEY, KEY), Pair::tcp(None, None), Pair::shm("wrap")] {
        let mut waiting = VecDeque::<(Vec<u8>, Vec<u8>)>::new();
        for number in 0..600 {
            let bytes = vec![number as u8; 2 + number * 7919 % 45_000];
            loop {
                if let Some(offer) = pair.0.offer(&[&bytes[..1], &bytes[1..]]).unwrap() {
                    break waiting.push_back((offer, bytes));
                }
                let (offer, bytes) = waiting.pop_front().unwrap();
                assert_eq!(pair.fetch(&offer, bytes.len()), (Ok(()), &bytes[..]));
                pair.0.retire();
            }
        }
    }
}

#[test]
fn a_reader_without_the_key_sees_nothing_in_clear() {
    let mut pair = Pair::tcp(KEY, None);
    let offer = pair.offer(&[1; 9000]);
    let (result, seen) = pair.fetch(&offer, 9000);
    assert!(result.unwrap_err().contains("wrong bytes"));
    assert!(!seen.windows(8).any(|bytes| bytes == [1; 8]));
}

#[test]
fn a_replayed_payload_is_rejected() {
    let mut pair = Pair::tcp(KEY, KEY);
    let offer = pair.offer(&[1; 9000]);
    assert_eq!(pair.fetch(&offer, 9000).0, Ok(()));
    assert!(pair.fetch(&offer, 9000).0.unwrap_err().contains("wrong bytes"));
}

#[test]
fn memory_that_was_used_again_is_rejected() {
    for mut pair in [Pair::tcp(KEY, KEY), Pair::tcp(None, None), Pair::shm("again")] {
        let offer = pair.offer(&[1; 9000]);
        pair.0.retire();
        pair.offer(&[2]);
        pair.offer(&[2; 16]);
        assert!(pair.fetch(&offer, 9000).0.unwrap_err().contains("wrong bytes"));
    }
}

#[test]
fn the_key_of_another_peer_opens_nothing() {
    let (mut own, mut other) = (Pair::tcp(None, None), Pair::tcp(None, None));
    let (result, seen) = own.fetch(&other.offer(&[1; 9000]), 9000);
    assert!(result.unwrap_err().contains("a read failed"));
    assert_eq!(seen, [0; 9000]);
}

#[test]
fn a_read_outside_the_window_fails() {
    for shift in [WINDOW_BYTES as i64 - 8999, -1, -9000, i64::MIN] {
        let mut pair = Pair::tcp(None, None);
        let mut offer = pair.offer(&[1; 9000]);
        let address = i64::from_le_bytes(offer[16..24].try_into().unwrap()).wrapping_add(shift);
        offer[16..24].copy_from_slice(&address.to_le_bytes());
        assert!(pair.fetch(&offer, 9000).0.unwrap_err().contains("a read failed"), "{shift}");
    }
}

#[test]
fn an_offer_must_fill_exactly_its_target() {
    let mut pair = Pair::shm("exact");
    let offer = pair.offer(&[1; 9000]);
    for (offer, length) in [(&offer[..], 8999), (&offer[..], 9001), (&offer[..39], 9000), (&offer[..16], 0), (&[], 1)] {
        assert_eq!(pair.fetch(offer, length).0, Err("an offer is malformed".into()));
    }
}

#[test]
fn only_a_reader_without_a_key_accepts_an_offer_without_a_proof() {
    let mut pair = Pair::shm("verified");
    // SAFETY: the bytes are never freed.
    let lent = unsafe { pair.0.lend(&[vec![1; 9000].leak()], true) }.unwrap().unwrap();
    assert_eq!(pair.fetch(&lent, 9000), (Ok(()), &[1; 9000][..]));
    let mut pair = Pair::tcp(None, KEY);
    let mut offer = pair.offer(&[1; 9000]);
    offer[..16].copy_from_slice(&lent[..16]);
    assert!(pair.fetch(&offer, 9000).0.unwrap_err().contains("wrong bytes"));
}
