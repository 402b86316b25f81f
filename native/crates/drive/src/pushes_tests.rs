//! What a mount can push, and what a thread lets pass.

use super::*;
use cfs_store::{SIGNATURE_BYTES, seal_fragment};

const FRAGMENT_BYTES: usize = HEADER_BYTES + 3 * BLOCK_BYTES;

/// A mailbox can hold a session, so the linker wants this part of the node binary.
#[unsafe(no_mangle)]
extern "C" fn nghttp2_session_del(_: *mut std::ffi::c_void) {
    unreachable!("these tests open no session");
}

fn below(state: &mut u64, end: usize) -> usize {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*state >> 33) as usize % end
}

/// The fragments of a random segment of 3+1, and its table.
fn segment(seed: &mut u64) -> (Vec<Vec<u8>>, Vec<u8>) {
    let payload_bytes = FRAGMENT_BYTES - HEADER_BYTES;
    let bytes: Vec<u8> = (0..4 * payload_bytes).map(|_| below(seed, 256) as u8).collect();
    let segment_bytes = 1 + below(seed, 3 * payload_bytes);
    let table_bytes = below(seed, segment_bytes + 1);
    let fragments = bytes.chunks(payload_bytes).zip(0..).map(|(payload, index)| {
        let header = FragmentHeader {
            cluster_id: [1; 16],
            segment_id: 1,
            generation: 1,
            index,
            data_count: 3,
            parity_count: 1,
            fragment_bytes: payload_bytes as u32,
            segment_bytes: segment_bytes as u32,
            table_bytes: table_bytes as u32,
            table_hash: [0; 32],
        };
        let mut page = vec![0; HEADER_BYTES];
        seal_fragment(&header, payload, &mut page).unwrap();
        [&page, payload].concat()
    });
    (fragments.collect(), bytes[segment_bytes - table_bytes..segment_bytes].to_vec())
}

#[test]
fn the_proofs_have_the_whole_table_and_no_changed_fragment_has_one() {
    for mut seed in 0..300 {
        let (fragments, table) = segment(&mut seed);
        let parts = fragments.iter().flat_map(|fragment| proof_of(fragment, b"seed").unwrap().split_off(HEADER_BYTES + SIGNATURE_BYTES));
        assert_eq!(parts.collect::<Vec<_>>(), table);
        for mut fragment in fragments {
            assert_eq!(proof_of(&fragment[..below(&mut seed, FRAGMENT_BYTES)], b""), None);
            assert_eq!(proof_of(&[&fragment[..], &[0; BLOCK_BYTES]].concat(), b""), None);
            let end = [CRCS_OFFSET, HEADER_BYTES, FRAGMENT_BYTES][below(&mut seed, 3)];
            fragment[below(&mut seed, end)] ^= 1 << below(&mut seed, 8);
            assert_eq!(proof_of(&fragment, b""), None);
        }
    }
}

#[test]
fn no_header_with_a_right_checksum_causes_a_panic() {
    let mut passed_count = 0;
    for mut seed in 0..2000 {
        let mut fragment = segment(&mut (seed % 4)).0.swap_remove(below(&mut seed, 4));
        for _ in 0..=below(&mut seed, 2) {
            fragment[36 + below(&mut seed, 20)] = [0, 1, 0x10, 0xff, below(&mut seed, 256) as u8][below(&mut seed, 5)];
        }
        let crc = cfs_erasure::crc32c(&fragment[..HEADER_BYTES - 4]);
        fragment[HEADER_BYTES - 4..HEADER_BYTES].copy_from_slice(&crc.to_le_bytes());
        passed_count += usize::from(proof_of(&fragment, b"").is_some());
    }
    assert!((100..1900).contains(&passed_count), "{passed_count}");
}

/// Its budget holds four fragments.
fn intake() -> Intake {
    let (pushes, home) = (Arc::new(Pushes::new(4 * FRAGMENT_BYTES)), Arc::new(Mailbox::new().unwrap()));
    Intake { pushes, buffers: Buffers::new(0), link: 7, home, coming: None }
}

fn push(intake: &mut Intake, index: u8, fragment: &[u8]) -> Verdict {
    let verdict = intake.offer(&[0, index], fragment.len());
    if verdict == Verdict::Catch {
        fragment.chunks(1000).for_each(|piece| intake.fill(piece));
    }
    verdict
}

/// The numbers of the orders, and whether their fragments have passed.
fn run_checks(intake: &Intake) -> Vec<(u32, bool)> {
    let reports = Reports::new().unwrap();
    intake.pushes.check(&mut intake.home.take_letters().checks.into(), &reports);
    reports.take_news().checked.into_iter().map(|(number, proof)| (number, !proof.is_empty())).collect()
}

#[test]
fn only_an_ordered_fragment_that_has_passed_can_be_written_and_only_once() {
    let (mut intake, good) = (intake(), segment(&mut 1).0.remove(0));
    push(&mut intake, 1, &good);
    intake.pushes.order(&[0, 2], 2, b"");
    intake.pushes.order(&[0, 3], 3, b"");
    intake.pushes.release(&[0, 3], 3);
    push(&mut intake, 3, &good);
    push(&mut intake, 2, &[0; FRAGMENT_BYTES]);
    intake.pushes.order(&[0, 1], 1, b"");
    assert!(intake.pushes.take_passed(&[1]).is_none());
    assert_eq!(run_checks(&intake), [(2, false), (1, true)]);
    assert_eq!([2, 3, 1, 1].map(|number| intake.pushes.take_passed(&[number]).is_some()), [false, false, true, false]);
    assert_eq!(intake.pushes.copy(2), Some(vec![0; FRAGMENT_BYTES]));
}

#[test]
fn a_link_waits_for_the_budget_and_is_woken() {
    let (mut intake, good) = (intake(), segment(&mut 1).0.remove(0));
    assert_eq!([1, 2, 3].map(|index| push(&mut intake, index, &good)), [Verdict::Catch, Verdict::Catch, Verdict::Wait]);
    (3..=5).for_each(|index| intake.pushes.order(&[0, index], index.into(), b""));
    assert_eq!(intake.home.take_letters().touched, [7]);
    assert_eq!([3, 4, 5].map(|index| push(&mut intake, index, &good)), [Verdict::Catch, Verdict::Catch, Verdict::Wait]);
    assert_eq!(run_checks(&intake).len(), 2);
    // A write that hangs keeps its memory, and the budget is free all the same.
    let hanging = intake.pushes.take_passed(&[3]);
    intake.pushes.release(&[0, 3], 3);
    assert_eq!((intake.home.take_letters().touched, push(&mut intake, 5, &good)), (vec![7], Verdict::Catch));
    assert_eq!(run_checks(&intake).len(), 1);
    (4..=5).for_each(|index| intake.pushes.release(&[0, index], index.into()));
    drop(hanging);
    let reports = Reports::new().unwrap();
    let looks = [(); 3].map(|()| {
        intake.pushes.look(&reports);
        reports.take_news().unordered
    });
    assert_eq!(looks, [None, Some(0), None]);
    intake.pushes.expire(0);
    assert!(intake.buffers.is_empty() && lock(&intake.pushes.held).bytes == 0);
}

#[test]
fn what_is_no_fragment_goes_to_the_event_loop() {
    let longest = (BLOCKS_MAX + 1) * BLOCK_BYTES;
    for (head, length) in
        [(&[0, 1][..], 8193), (&[0, 1], BLOCK_BYTES), (&[0, 1], longest + BLOCK_BYTES), (&[1, 1], 8192), (&[63; 65], 8192)]
    {
        assert_eq!(intake().offer(head, length), Verdict::Pass);
    }
}
