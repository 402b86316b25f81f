//! What a loan takes and refuses, and seeded fuzzing of its parsers.

use crate::{Borders, Follower, JournalEnd, Loan, crc32c};
use cfs_wire::message_start;

const PEER: u64 = 9;

fn loan(room: usize) -> Loan {
    let end = JournalEnd { file_id: 1, nonce: [7; 8], is_blank: true, offset: 4096, room, last_index: 40, begin_index: 1 };
    Loan::new(end, vec![Follower { group: 5, replica: 2, leader: 1, peer: PEER, term: 3, last_index: 10, commit: 0, gate: 0 }])
}

/// One entry whose payload is "data".
fn append(index: u8, gate: u8) -> Vec<u8> {
    [&[1, 5, gate, 0, 1, 3, 1, 2, 3, index - 1, 3, 10, 1, 0, 1, 7, 2, 4][..], &crc32c(b"data").to_le_bytes(), b"c"].concat()
}

fn batch(index: u8) -> Vec<u8> {
    [&[1, 2, 5, 1, index, 3, 4][..], b"data", &append(index, 0)].concat()
}

fn message(batch: &[u8]) -> Vec<u8> {
    [&message_start(batch.len(), 0)[5..], batch].concat()
}

fn random(mut state: u64) -> impl FnMut(usize) -> usize {
    move |bound| {
        state = state.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (state >> 33) as usize % bound
    }
}

#[test]
fn only_the_batches_of_a_durable_frame_are_answered() {
    let mut loan = loan(8192);
    assert!(loan.take(1, PEER, &message(&batch(11))));
    assert_eq!(loan.next_frame().map(|(offset, bytes)| (offset, bytes.len())), Some((4096, 4096)));
    assert!(loan.take(1, PEER, &message(&batch(12))) && loan.take(1, PEER, &message(&batch(13))));
    assert!(loan.next_frame().is_none());
    assert_eq!(loan.durable().len(), 1);
    assert_eq!(loan.next_frame().map(|(offset, _)| offset), Some(8192));
    assert!(!loan.take(1, PEER, &message(&batch(14))), "the room is used up");
    assert_eq!((loan.durable().len(), loan.written_index, loan.followers[0].last_index), (2, 43, 13));
}

#[test]
fn an_entry_needs_its_payload_until_the_gate_has_passed_it() {
    let without_payload = |gate| loan(4096).take(1, PEER, &message(&[&[1][..], &append(11, gate)].concat()));
    assert_eq!([10, 11].map(without_payload), [false, true]);
}

#[test]
fn only_gate_held_commit_and_command_may_differ() {
    assert!(!loan(4096).take(1, PEER + 1, &message(&batch(11))));
    let is_free = |&at: &usize| {
        (1..=255).any(|change| {
            let mut bytes = batch(11);
            bytes[at] ^= change;
            loan(4096).take(1, PEER, &message(&bytes))
        })
    };
    assert_eq!((0..batch(11).len()).filter(is_free).collect::<Vec<_>>(), [13, 14, 22, 33]);
}

#[test]
fn a_damaged_message_is_refused_without_a_trace_or_continues_the_log() {
    let mut below = random(1);
    for round in 0..200_000 {
        let mut bytes = if round % 2 == 0 { batch(11) } else { message(&batch(11)) };
        for _ in 0..=below(3) {
            let at = below(bytes.len());
            let junk = vec![[0, 1, 0x80, 0xff, below(256) as u8][below(5)]; below(10)];
            bytes.splice(at..bytes.len().min(at + below(3)), junk);
        }
        let mut loan = loan(4096);
        let before = loan.followers.clone();
        if loan.take(1, PEER, &if round % 2 == 0 { message(&bytes) } else { bytes }) {
            assert_eq!((loan.followers[0].last_index, loan.followers[0].term), (11, 3));
        } else {
            assert!(loan.followers == before && loan.next_frame().is_none());
        }
    }
}

#[test]
fn each_message_is_taken_or_passes_whole_however_the_stream_is_cut() {
    let mut below = random(2);
    let mut taken_count = 0;
    for _ in 0..2000 {
        // Their zeros look like prefixes.
        let messages: Vec<_> = (1..30)
            .map(|name| (name, below(12)))
            .map(|(name, zeros)| [vec![0, 0, 0, 0, zeros as u8 + 1, name], vec![0; zeros]].concat())
            .collect();
        let (mut stream, mut borders, mut taken, mut passed) = (messages.concat(), Borders::default(), Vec::new(), Vec::<u8>::new());
        for piece in stream.chunks_mut(1 + below(40)) {
            let count = borders.sift(piece, |body| (below(4) > 0).then(|| taken.push(body[0])).is_some());
            passed.extend(&piece[..count]);
        }
        assert_eq!(passed, messages.into_iter().filter(|message| !taken.contains(&message[5])).flatten().collect::<Vec<_>>());
        taken_count += taken.len();
    }
    assert!(taken_count > 1000);
}
