//! Mounts read from drive threads and push to them. Meanwhile the event loop lends and recalls
//! drives, gives and withdraws orders, answers the other requests, pings, and closes. It needs
//! io_uring. run.sh runs it under ThreadSanitizer.
//!
//! Each drive has one container, which holds only the number of the drive. The kernel reuses
//! descriptors at once, so a read after the end of a loan gives the bytes of another drive.

use cfs_drive::{Link, News, Options, Place, Service};
use cfs_store::{FragmentHeader, seal_fragment};
use cfs_wire::{Event, Session, Settings, Socket, Sockets, message_start, push_varint};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::IoSlice;
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

#[link(name = "nghttp2")]
unsafe extern "C" {}

const KEY: [u8; 32] = [7; 32];
const STREAM: i32 = 1;
const DRIVES: u8 = 4;
const READ_BYTES: usize = 16 << 10;
/// Each mount goes on until it has so many replies of threads, and as many of the event loop.
const REPLIES_MIN: usize = 200;
const FRAGMENT_BYTES: usize = 3 * 4096;
const PUSHES: u32 = 100;
const PATIENCE: Duration = Duration::from_secs(120);

/// One end of a stream: what has come and is no whole message yet, and what waits to leave.
#[derive(Default)]
struct Bytes {
    came: Vec<u8>,
    unsent: Vec<u8>,
}

impl Bytes {
    fn send(&mut self, head: &[u8]) {
        self.unsent.extend(message_start(head.len(), 0).iter().chain(head));
    }

    fn write(&mut self, write: impl FnOnce(&mut [IoSlice]) -> usize) {
        if !self.unsent.is_empty() {
            let taken = write(&mut [IoSlice::new(&self.unsent)]);
            self.unsent.drain(..taken);
        }
    }

    /// The head and the payload of the next message, which has one frame.
    fn next_frame(&mut self) -> Option<(Vec<u8>, Vec<u8>)> {
        let end = 5 + u32::from_be_bytes(*self.came.get(1..)?.first_chunk()?) as usize;
        let message = self.came.get(6..end)?;
        let body = &message[message.iter().position(|&byte| byte < 0x80)? + 1..];
        let (head, payload) = body[8..].split_at(u32::from_le_bytes(*body.first_chunk()?) as usize);
        let frame = (head.to_vec(), payload.to_vec());
        self.came.drain(..end);
        Some(frame)
    }
}

fn open_session(stream: TcpStream, is_server: bool) -> Session {
    stream.set_nonblocking(true).unwrap();
    stream.set_nodelay(true).unwrap();
    // The window is small, so that replies are cut.
    let settings =
        Settings { is_server, stream_window_bytes: 70_000, session_window_bytes: 1 << 20, frame_bytes_max: 16_384, streams_max: 1 };
    Session::new(Socket::new(stream, None), &settings)
}

/// Its id is the number of the drive.
fn request_for(drive: u8) -> Vec<u8> {
    let mut body = vec![1, 1, drive, 1, 0];
    [READ_BYTES as u64, 1 << 40].into_iter().for_each(|value| push_varint(&mut body, value));
    let code = blake3::Hasher::new().update(&KEY).update(&body).finalize();
    let mut head = [&[drive, body.len() as u8 + 16], &body[..], &code.as_bytes()[..16], &[0]].concat();
    push_varint(&mut head, READ_BYTES as u64);
    head
}

/// Its order has the same number.
fn name_of(number: u32) -> Vec<u8> {
    [&[3], &number.to_le_bytes()[..]].concat()
}

fn fragment_of(number: u32) -> Vec<u8> {
    let mut fragment = vec![number as u8; FRAGMENT_BYTES];
    let (page, payload) = fragment.split_at_mut(4096);
    let header = FragmentHeader {
        cluster_id: [1; 16],
        segment_id: u64::from(number) + 1,
        generation: 1,
        index: 0,
        data_count: 1,
        parity_count: 1,
        fragment_bytes: payload.len() as u32,
        segment_bytes: 100,
        table_bytes: 10,
        table_hash: [0; 32],
    };
    seal_fragment(&header, payload, page).unwrap();
    fragment
}

/// The part of the event loop in pushes. Each fragment has the place of its number in one file.
struct Orders {
    file: File,
    announced: mpsc::Receiver<u32>,
    stored_count: u32,
}

impl Orders {
    /// Every fourth order is withdrawn at once, perhaps during its check, and given again.
    fn take_turn(&mut self, service: &Service, news: &News) {
        for number in self.announced.try_iter() {
            service.pushes().order(&name_of(number), number, b"seed");
            if number.is_multiple_of(4) {
                service.pushes().release(&name_of(number), number);
                service.pushes().order(&name_of(number), number, b"seed");
            }
        }
        for (number, proof) in &news.checked {
            assert_eq!(proof[..4096], fragment_of(*number)[..4096]);
            let place = Place { fd: self.file.as_raw_fd(), offset: u64::from(*number) * FRAGMENT_BYTES as u64, encrypt: None };
            assert!(number.is_multiple_of(4) || service.store(*number, &[*number], place));
            // As for a drive that is given up, the write is still under way.
            service.pushes().release(&name_of(*number), *number);
        }
        for &(number, errno) in &news.stored {
            let mut bytes = vec![0; FRAGMENT_BYTES];
            self.file.read_exact_at(&mut bytes, u64::from(number) * FRAGMENT_BYTES as u64).unwrap();
            assert!(errno == 0 && bytes == fragment_of(number), "a place has its fragment");
            self.stored_count += 1;
        }
    }
}

/// It leaves with reads in flight, and with all its pushes received.
fn run_mount(stream: TcpStream, mut pushes: std::ops::Range<u32>, announce: mpsc::Sender<u32>) {
    let mut session = open_session(stream, false);
    session.request(":method\nPOST\n:scheme\nhttp\n:authority\nnode\n:path\n/blocks");
    session.set_reading(STREAM, true);
    let (mut bytes, mut scratch) = (Bytes::default(), vec![0; 1 << 20]);
    let (mut asked_count, mut thread_count, mut loop_count) = (0, 0, 0);
    while thread_count < REPLIES_MIN || loop_count < REPLIES_MIN {
        while asked_count < thread_count + loop_count + 16 {
            bytes.send(&request_for(1 + (asked_count % usize::from(DRIVES)) as u8));
            asked_count += 1;
            if let Some(number) = pushes.next() {
                bytes.unsent.extend([message_start(5, FRAGMENT_BYTES), name_of(number), fragment_of(number)].concat());
                announce.send(number).unwrap();
            }
        }
        bytes.write(|pieces| session.write(STREAM, pieces));
        session.ready(true, true);
        while let Some(event) = session.next_event(&mut scratch) {
            match event {
                Event::Came { scratch_bytes, .. } => bytes.came.extend_from_slice(&scratch[..scratch_bytes]),
                Event::Lost(failure) => panic!("the mount has lost its session: {failure:?}"),
                _ => {}
            }
        }
        while let Some((head, payload)) = bytes.next_frame() {
            let is_of_loop = head[1] == 1;
            assert!(payload == vec![head[0]; if is_of_loop { 0 } else { READ_BYTES }], "a reply has the bytes of its drive");
            *(if is_of_loop { &mut loop_count } else { &mut thread_count }) += 1;
        }
        thread::yield_now();
    }
}

fn accept(listener: &TcpListener, service: &mut Service, scratch: &mut [u8]) -> Arc<Link> {
    let mut session = open_session(listener.accept().unwrap().0, true);
    while !matches!(session.next_event(scratch), Some(Event::Headers { .. })) {
        session.ready(true, true);
    }
    session.respond(STREAM, ":status\n200", true);
    let link = service.adopt(&mut Some(session), STREAM).unwrap();
    link.with(|session| session.set_reading(STREAM, true));
    link
}

/// The event loop answers with an error and no bytes, so that mounts can tell its replies.
fn take_turn(link: &Link, bytes: &mut Bytes, scratch: &mut [u8]) {
    while let Some(event) = link.next_event(scratch) {
        match event {
            Event::Came { scratch_bytes, .. } => bytes.came.extend_from_slice(&scratch[..scratch_bytes]),
            Event::Lost(_) => link.close(),
            _ => {}
        }
    }
    while let Some((head, _)) = bytes.next_frame() {
        bytes.send(&[head[0], 1, 0]);
    }
    bytes.write(|pieces| link.write(STREAM, pieces));
}

#[test]
fn reads_and_writes_get_their_own_bytes_and_all_loans_end() {
    [Sockets::Best, Sockets::Epoll].into_iter().for_each(run);
}

fn run(sockets: Sockets) {
    let path_of = |drive: u8| format!("{}/drive-{drive}", env!("CARGO_TARGET_TMPDIR"));
    for drive in 1..=DRIVES {
        fs::create_dir_all(path_of(drive)).unwrap();
        fs::write(format!("{}/c00000001.cfs", path_of(drive)), [drive; READ_BYTES]).unwrap();
    }
    let (listener, mut scratch) = (TcpListener::bind("127.0.0.1:0").unwrap(), vec![0; 1 << 20]);
    // The budget is small, so that links wait for it.
    let options = Options { threads_max: 2, push_bytes: 128 << 10, read_bytes: 1 << 20, files_max: 16, sockets };
    let (address, mut service) = (listener.local_addr().unwrap(), Service::new(options).unwrap());
    let (announce, announced) = mpsc::channel();
    let file = File::options().create(true).truncate(true).read(true).write(true).open(path_of(0)).unwrap();
    let mut orders = Orders { file, announced, stored_count: 0 };
    let start_mount = |at: u32| {
        let announce = announce.clone();
        thread::spawn(move || run_mount(TcpStream::connect(address).unwrap(), at * PUSHES..(at + 1) * PUSHES, announce))
    };
    let mounts: Vec<_> = (0..4).map(start_mount).collect();
    let mut links: Vec<_> = mounts.iter().map(|_| (accept(&listener, &mut service, &mut scratch), Bytes::default())).collect();
    let (mut files, began) = (BTreeMap::new(), Instant::now());
    let drive_of = |loan: u32| 1 + (loan % u32::from(DRIVES)) as u8;
    for loan in 3.. {
        assert!(began.elapsed() < PATIENCE, "the mounts finish, and all loans end");
        service.set_key(KEY);
        service.recall(&[drive_of(loan - 3)], loan - 3);
        let news = service.take_news();
        assert_eq!(news.failure, None);
        news.loans.iter().for_each(|loan| drop(files.remove(loan).expect("a loan ends once")));
        service.take_reads();
        orders.take_turn(&service, &news);
        if !mounts.iter().all(|mount| mount.is_finished()) {
            let file = files.entry(loan).or_insert(File::open(path_of(drive_of(loan))).unwrap());
            service.lend(&[drive_of(loan)], file.as_raw_fd(), loan, None);
        } else if files.is_empty() && orders.stored_count == 3 * PUSHES {
            break;
        }
        for (link, bytes) in &mut links {
            if loan % 64 == 0 {
                link.with(Session::ping);
            }
            take_turn(link, bytes, &mut scratch);
        }
    }
    mounts.into_iter().for_each(|mount| mount.join().unwrap());
}
