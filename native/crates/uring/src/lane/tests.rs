//! Lanes with stand-ins for the generic device, through `Driver` and both kinds of `Reactor`.
//!
//! They need io_uring of Linux 6.1. /dev/null completes each command and moves nothing. /dev/zero
//! refuses each.

use std::fs::File;
use std::io::Read;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::FileExt;

use io_uring::squeue::Entry;

use super::*;
use crate::flight::Step;
use crate::namespace::PAGE_BYTES;
use crate::namespace::tests::namespace;
use crate::ring::Ring;
use crate::{Arena, Choice, Driver, ForeignView, Options, Reactor, Wake};

const LENGTH: usize = 40 * 4096;

enum Carrier {
    Driver(Driver),
    Reactor(Box<Reactor>, Arena),
}

fn carriers() -> [Carrier; 3] {
    let options = Options { engine: Choice::Ring, slots: 4, pool_bytes: 1, submission_words: 64, thread_count: 0 };
    let reactor = |prefers_epoll| Carrier::Reactor(Box::new(Reactor::open(4, prefers_epoll).unwrap()), Arena::new(1, 0, 0).unwrap());
    [Carrier::Driver(Driver::open(options).unwrap()), reactor(false), reactor(true)]
}

impl Carrier {
    /// Writes zeros. `meanwhile` runs while the write is in flight.
    fn write(&mut self, fd: RawFd, meanwhile: impl FnOnce()) -> i64 {
        match self {
            Self::Driver(driver) => {
                let words = [1.0, 1.0, fd.into(), 0.0, LENGTH as f64, 1.0, 1.0, 0.0, LENGTH as f64];
                words.iter().enumerate().for_each(|(index, &word)| driver.arena().store_submission(index, word));
                // SAFETY: the memory is the arena's.
                unsafe { driver.submit(words.len(), &[]) }.unwrap();
                meanwhile();
                driver.drain().unwrap();
                driver.arena().completion(1) as i64
            }
            Self::Reactor(reactor, arena) => {
                // SAFETY: the arena and the descriptor outlive the loop below.
                unsafe { reactor.transfer(1, Operation::Write, fd, 0, &[ForeignView { address: arena.start(), length: LENGTH }]) };
                meanwhile();
                let mut wakes = Vec::new();
                while reactor.is_borrowing() {
                    reactor.wait(None, &mut wakes).unwrap();
                }
                let [Wake::Transferred { slot: 1, result }] = wakes[..] else { panic!("{wakes:?}") };
                result
            }
        }
    }
}

fn enter(generic: &str, fd: RawFd) {
    Lane::new(Ok(Namespace { command_bytes_max: PAGE_BYTES, ..namespace(generic) }), Err(String::new())).enter(fd);
}

#[test]
fn a_refused_write_reaches_the_block_descriptor_and_ends_passthrough() {
    for mut carrier in carriers() {
        // SAFETY: the name is terminated, and the new descriptor is ours alone.
        let file = unsafe { File::from_raw_fd(libc::memfd_create(c"device".as_ptr(), libc::MFD_CLOEXEC)) };
        file.write_all_at(&[1; LENGTH], 0).unwrap();
        enter("/dev/zero", file.as_raw_fd());
        assert_eq!(carrier.write(file.as_raw_fd(), || {}), LENGTH as i64);
        let problem = lane_problems(file.as_raw_fd()).unwrap().passthrough.unwrap();
        forget_lane(file.as_raw_fd());
        assert!(problem.starts_with("a command was refused: Operation not supported"), "{problem}");
        let mut bytes = vec![1; LENGTH];
        file.read_exact_at(&mut bytes, 0).unwrap();
        assert!(bytes.iter().all(|&byte| byte == 0));
    }
}

/// The reader of a pipe sees its end when nothing holds the writer any more.
#[test]
fn a_ring_holds_the_block_descriptor_until_the_lane_is_forgotten() {
    for mut carrier in carriers() {
        let (mut reader, writer) = io::pipe().unwrap();
        let fd = writer.as_raw_fd();
        enter("/dev/null", fd);
        let lane = Lane::of(fd).unwrap();
        assert_eq!(carrier.write(fd, || {}), LENGTH as i64);
        assert_eq!(carrier.write(fd, || forget_lane(fd)), LENGTH as i64);
        assert_eq!((lane_problems(fd), lane.claims.lock().unwrap().len()), (None, 1));
        drop(writer);
        let mut poll = libc::pollfd { fd: reader.as_raw_fd(), events: libc::POLLIN, revents: 0 };
        // SAFETY: one entry, a local.
        let mut wait = |timeout_ms| unsafe { libc::poll(&raw mut poll, 1, timeout_ms) };
        let mut has_ended = |timeout_ms| std::iter::repeat_with(|| wait(timeout_ms)).find(|&count| count >= 0) == Some(1);
        assert!(!has_ended(0));
        std::thread::spawn(|| drop(lane)).join().unwrap();
        assert!(has_ended(20_000), "the ring releases the descriptor");
        assert_eq!(reader.read(&mut [0]).unwrap(), 0);
    }
}

#[test]
fn more_commands_than_the_ring_holds_all_end() {
    for prefers_epoll in [false, true] {
        let (mut reactor, arena) = (Reactor::open(256, prefers_epoll).unwrap(), Arena::new(1, 0, 0).unwrap());
        let (file, view) = (File::open("/dev/zero").unwrap(), ForeignView { address: arena.start(), length: LENGTH });
        enter("/dev/null", file.as_raw_fd());
        // SAFETY: the arena and the descriptor outlive the loop below.
        (0..256).for_each(|slot| unsafe { reactor.transfer(slot, Operation::Read, file.as_raw_fd(), 0, &[view]) });
        forget_lane(file.as_raw_fd());
        let mut wakes = Vec::new();
        while reactor.is_borrowing() {
            reactor.wait(None, &mut wakes).unwrap();
        }
        assert_eq!(wakes.iter().filter(|wake| matches!(wake, Wake::Transferred { result, .. } if *result == LENGTH as i64)).count(), 256);
    }
}

fn flight_in(lane: &Arc<Lane>, operation: Operation, view_count: usize) -> Flight {
    let mut flight = Flight::default();
    flight.begin(operation, -1, 0, &vec![ForeignView { address: 4096 as *mut u8, length: 4096 }; view_count]);
    flight.set_lane(Some(Arc::clone(lane)));
    flight
}

#[test]
fn entries_of_writes_name_the_stream() {
    // SAFETY: an entry is the 64 initialised bytes that the kernel reads.
    let stream_of = |entry: Entry| unsafe { std::mem::transmute::<Entry, [u8; 64]>(entry) }[44];
    let arena = Arc::new(Arena::new(1, 0, 0).unwrap());
    let mut ring = Ring::open(4, Arc::clone(&arena)).unwrap();
    let lane = Lane::new(Err(String::new()), Ok(3));
    for (operation, view_count, stream) in [(Operation::Write, 1, 3), (Operation::Write, 2, 3), (Operation::Read, 1, 0)] {
        let flight = flight_in(&lane, operation, view_count);
        assert_eq!([stream_of(ring.entry(&flight)), stream_of(crate::reactor::transfer_entry(&flight))], [stream; 2]);
    }
    while !arena.is_backed(0) {
        std::thread::yield_now();
    }
    let mut registered = Flight::default();
    registered.begin(Operation::Write, -1, 0, &[ForeignView { address: arena.start(), length: 4096 }]);
    registered.set_lane(Some(lane));
    assert_eq!(stream_of(ring.entry(&registered)), 3);
}

#[test]
fn a_stream_is_given_up_if_the_write_succeeds_without_it() {
    for (second, is_given_up) in [(-libc::EINVAL, false), (4096, true)] {
        let lane = Lane::new(Err(String::new()), Ok(3));
        let mut flight = flight_in(&lane, Operation::Write, 1);
        assert_eq!((flight.advance(-libc::EINVAL), flight.write_stream()), (Step::Again, 0));
        assert_eq!(flight.advance(second), Step::Finished(second.into()));
        assert_eq!((lane.problems().streams.is_some(), lane.write_stream() == 0), (is_given_up, is_given_up));
    }
}

#[test]
fn writes_take_the_way_that_has_streams() {
    let ways = |placement: Result<u16, String>, write_stream| {
        let lane = Lane::new(Ok(Namespace { placement, ..namespace("/dev/null") }), write_stream);
        let is_command = |operation| lane.namespace_for(&flight_in(&lane, operation, 1)).is_some();
        (is_command(Operation::Read), is_command(Operation::Write), lane.problems().streams)
    };
    assert_eq!(ways(Ok(1), Ok(2)), (true, true, None));
    assert_eq!(ways(Ok(1), Err("old kernel".to_owned())), (true, true, None));
    assert_eq!(ways(Err("no list".to_owned()), Ok(2)), (true, false, None));
    assert_eq!(ways(Err("no FDP".to_owned()), Err("old kernel".to_owned())), (true, true, Some("no FDP".to_owned())));
}
