//! Runs in the guest of test/drives/passthrough.test.ts. Use: guest_check STEP DEVICE
//!
//! It overwrites the device, so it refuses all but the NVMe disks of QEMU with a serial LANE-*.

use std::fs::{self, File, OpenOptions};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::time::Duration;

use cfs_uring::{Arena, Choice, Driver, ForeignView, Operation, Options, Reactor, Wake, forget_lane, lane_problems, open_lane};

const PAGE: usize = 4096;
const MIB: usize = 1 << 20;
const SLOTS: usize = 512;

/// An offset on the device, and views as (offset in the arena, length).
type Request = (usize, Vec<(usize, usize)>);

enum Carrier {
    Driver(Driver),
    Reactor(Box<Reactor>, Arena),
}

impl Carrier {
    fn all() -> [Self; 3] {
        let options = Options { engine: Choice::Ring, slots: SLOTS as u32, pool_bytes: 8 * MIB, submission_words: 8192, thread_count: 0 };
        let reactor = |prefers_epoll| {
            Self::Reactor(Box::new(Reactor::open(SLOTS as u32, prefers_epoll).unwrap()), Arena::new(8 * MIB, 0, 0).unwrap())
        };
        [Self::Driver(Driver::open(options).unwrap()), reactor(false), reactor(true)]
    }

    fn memory(&mut self) -> &mut [u8] {
        let arena: &Arena = match self {
            Self::Driver(driver) => driver.arena(),
            Self::Reactor(_, arena) => arena,
        };
        // SAFETY: the pool is ours while nothing is in flight.
        unsafe { std::slice::from_raw_parts_mut(arena.start(), arena.pool_bytes()) }
    }

    fn start(&mut self, operation: Operation, fd: RawFd, requests: &[Request]) {
        match self {
            Self::Driver(driver) => {
                let mut words = Vec::new();
                for (slot, (offset, views)) in requests.iter().enumerate() {
                    words.extend([slot, operation as usize, fd as usize, *offset, length_of(views), 1, views.len()]);
                    words.extend(views.iter().flat_map(|&(at, length)| [at, length]));
                }
                words.iter().enumerate().for_each(|(index, &word)| driver.arena().store_submission(index, word as f64));
                // SAFETY: the memory is the arena's.
                unsafe { driver.submit(words.len(), &[]) }.unwrap();
            }
            Self::Reactor(reactor, arena) => {
                for (slot, (offset, views)) in requests.iter().enumerate() {
                    let views = views.iter().map(|&(at, length)| ForeignView { address: arena.start().wrapping_add(at), length });
                    // SAFETY: the arena and the descriptor outlive the wait in `finish`.
                    unsafe { reactor.transfer(slot, operation, fd, *offset as u64, &views.collect::<Vec<_>>()) };
                }
                reactor.submit().unwrap();
            }
        }
    }

    /// All at the same time.
    fn run(&mut self, operation: Operation, device: &File, requests: &[Request]) -> Vec<i64> {
        self.start(operation, device.as_raw_fd(), requests);
        self.finish(requests.len())
    }

    fn finish(&mut self, count: usize) -> Vec<i64> {
        let (mut results, mut wakes) = (vec![i64::MIN; count], Vec::new());
        while results.contains(&i64::MIN) {
            match self {
                Self::Driver(driver) => {
                    let mut poll = libc::pollfd { fd: driver.poll_fd(), events: libc::POLLIN, revents: 0 };
                    // SAFETY: one entry, a local.
                    if unsafe { libc::poll(&raw mut poll, 1, -1) } == 1 {
                        for index in 0..driver.reap().unwrap() {
                            results[driver.arena().completion(2 * index) as usize] = driver.arena().completion(2 * index + 1) as i64;
                        }
                    }
                }
                Self::Reactor(reactor, _) => reactor.wait(None, &mut wakes).unwrap(),
            }
            for wake in wakes.drain(..) {
                let Wake::Transferred { slot, result } = wake else { panic!("{wake:?}") };
                results[slot] = result;
            }
        }
        results
    }
}

fn length_of(views: &[(usize, usize)]) -> usize {
    views.iter().map(|view| view.1).sum()
}

/// No two words are equal, also with different seeds.
fn pattern(seed: usize, length: usize) -> Vec<u8> {
    (0..length / 8).flat_map(|index| ((seed as u64 + 1) << 32 | index as u64).to_le_bytes()).collect()
}

/// The name of a block device, such as nvme0n1p1.
struct Device(String);

impl Device {
    fn text(&self, name: &str) -> Option<String> {
        fs::read_to_string(format!("/sys/class/block/{}/{name}", self.0)).ok()
    }

    /// Waits while the device is claimed.
    fn open(&self) -> File {
        loop {
            match OpenOptions::new().read(true).write(true).custom_flags(libc::O_DIRECT | libc::O_EXCL).open(format!("/dev/{}", self.0)) {
                Err(error) if error.raw_os_error() == Some(libc::EBUSY) => std::thread::sleep(Duration::from_millis(10)),
                outcome => return outcome.unwrap(),
            }
        }
    }

    fn lane(&self) -> File {
        let file = self.open();
        open_lane(&file, false, true);
        assert_eq!(lane_problems(file.as_raw_fd()).unwrap().passthrough, None);
        file
    }

    /// Sectors that the block layer has read and written. It does not count commands.
    fn counted_sectors(&self) -> Vec<String> {
        // In a subsystem they are counted for the path, such as nvme0c0n1.
        let path = self.0.strip_suffix("n1").and_then(|start| {
            let mut names = fs::read_dir("/sys/block").unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
            names.find(|name| name.starts_with(&format!("{start}c"))).map(Self)
        });
        path.as_ref().unwrap_or(self).text("stat").unwrap().split_whitespace().skip(2).step_by(4).take(2).map(str::to_owned).collect()
    }
}

/// By a plain system call, which no lane changes.
fn read_blocks(file: &File, offset: usize, length: usize) -> Vec<u8> {
    let mut memory = vec![0; length + PAGE];
    let skip = memory.as_ptr().align_offset(PAGE);
    file.read_exact_at(&mut memory[skip..][..length], offset as u64).unwrap();
    memory[skip..][..length].to_vec()
}

fn close(lane: File) {
    assert_eq!(lane_problems(lane.as_raw_fd()).unwrap().passthrough, None);
    forget_lane(lane.as_raw_fd());
}

/// Each load uses all 8 MiB of the arena.
fn loads(size: usize) -> [Vec<Request>; 3] {
    let scattered = (0..1024).map(|index| (index * 389 % 1024 * 2 * PAGE, 2 * PAGE)).collect();
    let many = (0..SLOTS).map(|index| ((1 + index * 5) * PAGE, vec![(index * 4 * PAGE, PAGE), ((index * 4 + 1) * PAGE, 3 * PAGE)]));
    [vec![(0, vec![(0, 8 * MIB)])], vec![(size - 8 * MIB, scattered)], many.collect()]
}

/// With a full queue, a few commands fail without harm (view_pages.rs).
fn move_bytes(device: &Device, is_queue_full: bool) {
    let size = device.text("size").unwrap().trim().parse::<usize>().unwrap() * 512;
    let mut carriers = Carrier::all();
    let lane = device.lane();
    for (number, carrier) in carriers.iter_mut().enumerate() {
        for (index, requests) in loads(size).iter().enumerate() {
            let (bytes, counted) = (pattern(3 * number + index, 8 * MIB), device.counted_sectors());
            let lengths: Vec<_> = requests.iter().map(|(_, views)| length_of(views) as i64).collect();
            carrier.memory().copy_from_slice(&bytes);
            assert_eq!(carrier.run(Operation::Write, &lane, requests), lengths);
            carrier.memory().fill(0);
            assert_eq!(carrier.run(Operation::Read, &lane, requests), lengths);
            assert!(carrier.memory() == bytes, "commands read what they have written");
            assert!(is_queue_full || device.counted_sectors() == counted, "the block layer has moved nothing");
            for (offset, views) in requests {
                let expected = views.iter().map(|&(at, length)| &bytes[at..][..length]).collect::<Vec<_>>().concat();
                assert!(read_blocks(&lane, *offset, expected.len()) == expected, "the block device has the bytes at {offset}");
            }
            assert_ne!(device.counted_sectors(), counted);
        }
        let beyond = [(size - PAGE, vec![(0, 2 * PAGE)]), (size, vec![(2 * PAGE, PAGE)])];
        assert_eq!(carrier.run(Operation::Write, &lane, &beyond), [-i64::from(libc::ENOSPC); 2]);
        assert_eq!(carrier.run(Operation::Read, &lane, &beyond), [PAGE as i64, 0]);
    }
    assert_eq!(carriers[0].run(Operation::SyncData, &lane, &[(0, vec![])]), [0]);
    close(lane);
    // The rings live on, and nobody wakes them.
    drop(device.open());
    drop(carriers);
}

/// The disk fails one write at 1, 9 and 17 MiB, and each read and write at 25 MiB.
fn meet_errors(device: &Device) {
    let lane = device.lane();
    for (number, mut carrier) in Carrier::all().into_iter().enumerate() {
        let (bytes, counted) = (pattern(number, 8 * MIB), device.counted_sectors());
        carrier.memory().copy_from_slice(&bytes);
        assert_eq!(carrier.run(Operation::Write, &lane, &[(number * 8 * MIB, vec![(0, 8 * MIB)])]), [8 * MIB as i64]);
        assert_ne!(device.counted_sectors(), counted, "the block layer has repeated the write");
        assert!(read_blocks(&lane, number * 8 * MIB, 8 * MIB) == bytes);
        for operation in [Operation::Write, Operation::Read] {
            let results = carrier.run(operation, &lane, &[(25 * MIB, vec![(0, PAGE)]), (24 * MIB, vec![(PAGE, 2 * MIB)])]);
            assert!(results.iter().all(|&result| result < 0), "{results:?} are errors");
        }
    }
    close(lane);
}

/// The disk needs seconds for these commands.
fn die_writing(device: &Device) {
    let (lane, [mut carrier, ..]) = (device.lane(), Carrier::all());
    carrier.memory()[..2 * MIB].copy_from_slice(&pattern(0, 2 * MIB));
    carrier.start(Operation::Write, lane.as_raw_fd(), &[(0, vec![(0, 2 * MIB)])]);
    // SAFETY: the call takes no pointers.
    unsafe { libc::raise(libc::SIGKILL) };
}

/// The controller is reset while the slow disk has commands.
fn meet_reset(device: &Device) {
    let (lane, [mut carrier, ..], bytes) = (device.lane(), Carrier::all(), pattern(1, 2 * MIB));
    carrier.memory()[..2 * MIB].copy_from_slice(&bytes);
    carrier.start(Operation::Write, lane.as_raw_fd(), &[(0, vec![(0, 2 * MIB)])]);
    fs::write(format!("/sys/block/{}/device/reset_controller", device.0), "1").unwrap();
    assert_eq!(carrier.finish(1), [2 * MIB as i64]);
    assert!(read_blocks(&lane, 0, 2 * MIB) == bytes);
    close(lane);
}

fn main() {
    let [_, step, name] = &std::env::args().collect::<Vec<_>>()[..] else { panic!("use: guest_check STEP DEVICE") };
    let device = Device(name.clone());
    let fact = |name: &str| device.text(&format!("device/{name}")).or_else(|| device.text(&format!("../device/{name}"))).unwrap();
    assert!(fact("model").starts_with("QEMU NVMe") && fact("serial").starts_with("LANE-"), "{name} is a disk of the test");
    match step.as_str() {
        "problem" => {
            let file = device.open();
            open_lane(&file, false, true);
            println!("{}", lane_problems(file.as_raw_fd()).unwrap().passthrough.unwrap_or_default());
        }
        "move" => move_bytes(&device, false),
        "crowd" => move_bytes(&device, true),
        "errors" => meet_errors(&device),
        "reset" => meet_reset(&device),
        "die" => die_writing(&device),
        "restart" => assert!(read_blocks(&device.open(), 0, 2 * MIB) == pattern(0, 2 * MIB), "no write comes after the claim"),
        _ => panic!("there is no step {step}"),
    }
}
