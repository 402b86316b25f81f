//! The threads of two lanes move payloads, while their owner closes either end in a transfer.
//!
//! The owner overwrites all memory as soon as it has it back. So a thread that uses it later has a
//! race, which test/races/run.sh finds.

use cfs_fabric::{End, Endpoint, Job, Lane, Prover, Reader, Source};
use std::collections::VecDeque;
use std::hint::black_box;

/// The window holds only some of the payloads that are under way.
const WINDOW_BYTES: usize = 100_000;
const OPEN_COUNT: usize = 8;
const PATIENCE_MS: i32 = 120_000;

fn connect(is_shm: bool, key: Option<&[u8]>, round: usize) -> [Lane; 2] {
    let name = |end| format!("fi_ns://cfs-fabric-{}-{round}-{end}", std::process::id());
    let open = |end| if is_shm { Endpoint::open("shm", &name(end)) } else { Endpoint::open("tcp;ofi_rxm", "127.0.0.1") };
    let prover = || Prover::new(key).unwrap();
    let ends =
        [End::Source(Source::new(open(0).unwrap(), prover(), WINDOW_BYTES).unwrap()), End::Reader(Reader::new(open(1).unwrap(), prover()))];
    let addresses = ends.each_ref().map(|end| end.endpoint().address().to_vec());
    let mut lanes = ends.map(|end| Lane::new(end).unwrap());
    lanes.iter_mut().rev().zip(addresses).for_each(|(lane, address)| lane.connect(&address).unwrap());
    lanes
}

fn payload(number: usize) -> Vec<u8> {
    vec![1 + (number % 255) as u8; 1 + number * 7919 % 60_000]
}

fn wait_for_news(lanes: [&Lane; 2]) {
    let mut watched = lanes.map(|lane| libc::pollfd { fd: lane.poll_fd(), events: libc::POLLIN, revents: 0 });
    // SAFETY: the kernel writes only to the array.
    assert_ne!(unsafe { libc::poll(watched.as_mut_ptr(), 2, PATIENCE_MS) }, 0, "the transfer goes on");
}

/// Closes the lanes when `count` payloads have arrived.
fn transfer(is_shm: bool, key: Option<&[u8]>, count: usize) {
    let (mut sent, mut targets, mut arrived_count) = (VecDeque::new(), VecDeque::new(), 0);
    let [source, reader] = connect(is_shm, key, count);
    loop {
        while sent.len() < OPEN_COUNT {
            let number = arrived_count + sent.len();
            sent.push_back(payload(number));
            let pieces = vec![&raw const sent[sent.len() - 1][..]];
            // SAFETY: `sent` keeps the payload until its offer is retired, or the lane is dropped.
            unsafe { source.begin(Job::Offer { pieces, is_lent: is_shm && number % 2 == 0, is_verified: false }) };
        }
        if arrived_count >= count {
            break;
        }
        wait_for_news([&source, &reader]);
        let (offered, fetched) = (source.take_news(), reader.take_news());
        assert_eq!((offered.failure, fetched.failure), (None, None));
        for offer in offered.offers {
            targets.push_back(vec![0; sent[targets.len()].len()]);
            // SAFETY: `targets` keeps the target until it is counted, or the lane is dropped.
            unsafe { reader.begin(Job::Fetch { offer, target: &raw mut targets.back_mut().unwrap()[..] }) };
        }
        for _ in 0..fetched.fetched_count {
            source.retire(1);
            for mut memory in [&mut sent, &mut targets].map(|list| list.pop_front().unwrap()) {
                assert!(memory == payload(arrived_count), "payloads arrive in order");
                black_box(&mut memory).fill(0);
            }
            arrived_count += 1;
        }
        if fetched.has_turn_ended {
            source.take_turn();
        }
        if offered.has_turn_ended {
            reader.take_turn();
        }
    }
    let mut ends = [(source, &mut sent), (reader, &mut targets)];
    ends.rotate_left(count % 2);
    for (lane, memory) in ends {
        drop(lane);
        memory.iter_mut().for_each(|bytes| black_box(bytes).fill(0));
    }
    assert!(targets.iter().flatten().all(|&byte| byte == 0), "nothing arrives after the end");
}

#[test]
fn payloads_arrive_in_order_and_no_memory_is_used_after_the_end() {
    for (is_shm, key) in [(true, None), (false, None), (false, Some(&[7; 32][..]))] {
        // The long run fills the queue of shm, so the ends take turns.
        (0..10).chain([1500]).for_each(|count| transfer(is_shm, key, count));
    }
}
