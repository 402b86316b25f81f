//! Fetches against replies that are right, damaged or hostile, in pieces of any size.

use super::*;
use crate::fetch::FragmentName;
use crate::reports::Reports;
use cfs_store::{FragmentHeader, seal_fragment};

const BLOCK_COUNT: usize = 4;
const NAME: FragmentName = FragmentName {
    cluster_id: [1; 16],
    segment_id: 9,
    generation: 2,
    index: 1,
    data_count: 2,
    parity_count: 1,
    fragment_bytes: (BLOCK_COUNT * BLOCK_BYTES) as u32,
};

fn below(state: &mut u64, end: usize) -> usize {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*state >> 33) as usize % end
}

fn fragment() -> Vec<u8> {
    let FragmentName { cluster_id, segment_id, generation, index, data_count, parity_count, fragment_bytes } = NAME;
    let (segment_bytes, table_bytes, table_hash) = (100, 10, [0; 32]);
    let header = FragmentHeader {
        cluster_id,
        segment_id,
        generation,
        index,
        data_count,
        parity_count,
        fragment_bytes,
        segment_bytes,
        table_bytes,
        table_hash,
    };
    let mut bytes: Vec<_> = (0..HEADER_BYTES + fragment_bytes as usize).map(|at| (at * 31 + at / 251) as u8).collect();
    let (page, payload) = bytes.split_at_mut(HEADER_BYTES);
    seal_fragment(&header, payload, page).unwrap();
    bytes
}

fn varint(bytes: &mut &[u8]) -> usize {
    let count = bytes.iter().position(|&byte| byte < 0x80).unwrap() + 1;
    bytes.split_off(..count).unwrap().iter().rev().fold(0, |value, &byte| value << 7 | usize::from(byte & 0x7f))
}

/// A message for each request. The ticket is empty, so each request is short.
fn replies_to(mut requests: &[u8], fragment: &[u8]) -> Vec<Vec<u8>> {
    let mut replies = Vec::new();
    while !requests.is_empty() {
        requests = &requests[15..];
        let [id, _, offset, length] = [(); 4].map(|()| varint(&mut requests));
        let mut head = Vec::new();
        [id as u64, 0, 0].into_iter().for_each(|value| push_varint(&mut head, value));
        replies.push([&message_start(head.len(), length), &head, &fragment[offset..][..length]].concat());
    }
    replies
}

/// Returns the outcome and the number of requests. The bytes of a fetch that is done are checked.
fn fetch(seed: &mut u64, name: FragmentName, known: &KnownChecksums, change: impl FnOnce(&mut u64, &mut Vec<u8>)) -> (Outcome, usize) {
    let (reports, mut transfers, fragment) = (Arc::new(Reports::new().unwrap()), Transfers::default(), fragment());
    let first_block = below(seed, 3);
    let mut target = vec![0; (1 + below(seed, 2)) * BLOCK_BYTES];
    // SAFETY: the target outlives the transfers, and is read after them.
    let fetch = Fetch { name, ticket: Vec::new(), first_block, target: unsafe { View::new(target.as_mut_ptr(), target.len()) } };
    transfers.begin(Transfer::Fetch(fetch), Receipt::new(7, Arc::clone(&reports)), Load::default(), known);
    let mut requests = Vec::new();
    while !transfers.unsent.is_empty() {
        transfers.send(|pieces| {
            let before = requests.len();
            requests.extend(pieces.iter().flat_map(|piece| piece.iter()).take(below(seed, 30)));
            requests.len() - before
        });
    }
    let mut replies = replies_to(&requests, &fragment);
    let count = replies.len();
    replies.rotate_left(below(seed, count));
    let mut stream = replies.concat();
    change(seed, &mut stream);
    let mut rest = stream.as_slice();
    while !rest.is_empty() {
        let aimed = transfers.target().filter(|target| target.len() <= rest.len() && below(seed, 2) == 0);
        let target_bytes = aimed.map_or(0, |target| {
            target.copy_from_slice(rest.split_off(..target.len()).unwrap());
            target.len()
        });
        let piece = rest.split_off(..rest.len().min(below(seed, 3) * below(seed, 3000))).unwrap();
        if transfers.came(target_bytes, piece, known).is_err() {
            break;
        }
    }
    drop(transfers);
    let [(7, outcome)] = reports.take_news().tasks[..] else { panic!("the fetch is reported once") };
    assert!(outcome != Outcome::Done || target == fragment[HEADER_BYTES + first_block * BLOCK_BYTES..][..target.len()]);
    (outcome, count)
}

#[test]
fn blocks_arrive_and_the_next_part_needs_no_header() {
    for mut seed in 0..300 {
        let known = KnownChecksums::default();
        assert_eq!(fetch(&mut seed, NAME, &known, |_, _| ()).0, Outcome::Done);
        assert_eq!(fetch(&mut seed, NAME, &known, |_, _| ()), (Outcome::Done, 1));
    }
}

#[test]
fn the_header_must_name_the_fragment() {
    let others = [
        FragmentName { cluster_id: [2; 16], ..NAME },
        FragmentName { segment_id: 10, ..NAME },
        FragmentName { generation: 1, ..NAME },
        FragmentName { index: 0, ..NAME },
        FragmentName { data_count: 3, ..NAME },
        FragmentName { parity_count: 2, ..NAME },
        FragmentName { fragment_bytes: 8192, ..NAME },
    ];
    let known = KnownChecksums::default();
    fetch(&mut 0, NAME, &known, |_, _| ());
    for (mut seed, name) in (0..).zip(others) {
        assert_eq!(fetch(&mut seed, name, &known, |_, _| ()).0, Outcome::WrongHeader);
    }
}

#[test]
fn no_damage_gives_wrong_bytes_or_a_panic() {
    let mut outcomes = std::collections::BTreeSet::new();
    for mut seed in 0..3000 {
        let (outcome, _) = fetch(&mut seed, NAME, &KnownChecksums::default(), |seed, stream| {
            let end = [24, stream.len()][below(seed, 2)];
            stream[below(seed, end)] ^= 1 << below(seed, 8);
        });
        outcomes.insert(format!("{outcome:?}"));
    }
    assert!(["Dropped", "WrongBlock", "WrongHeader"].iter().all(|name| outcomes.contains(*name)), "{outcomes:?}");
}
