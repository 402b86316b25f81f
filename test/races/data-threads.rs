//! Data threads fetch, push and answer, while the event loop lends, recalls, pings and cuts.
//! run.sh runs it under ThreadSanitizer.
//!
//! The event loop writes to the memory of each task as soon as that is reported. So a thread that
//! uses it later has a race.

use cfs_data::{Fetch, FragmentName, Link, Outcome, Pool, Transfer, View};
use cfs_reads::{Permit, Reads};
use cfs_store::{FragmentHeader, seal_fragment};
use cfs_wire::{Event, Session, Settings, Socket, Sockets, message_start};
use std::collections::BTreeMap;
use std::io::IoSlice;
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

#[link(name = "nghttp2")]
unsafe extern "C" {}

const STREAM: i32 = 1;
/// Enough for a zero-copy send.
const BYTES: usize = 128 << 10;
const TASKS_MIN: usize = 300;
const PATIENCE: Duration = Duration::from_secs(120);
const NAME: FragmentName = FragmentName {
    cluster_id: [1; 16],
    segment_id: 9,
    generation: 1,
    index: 0,
    data_count: 1,
    parity_count: 0,
    fragment_bytes: BYTES as u32,
};

fn open_session(stream: TcpStream, is_server: bool) -> Session {
    stream.set_nonblocking(true).unwrap();
    stream.set_nodelay(true).unwrap();
    let settings =
        Settings { is_server, stream_window_bytes: 300_000, session_window_bytes: 1 << 20, frame_bytes_max: 1 << 20, streams_max: 1 };
    Session::new(Socket::new(stream, None), &settings)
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
    let mut bytes = vec![7; 4096 + BYTES];
    let (page, payload) = bytes.split_at_mut(4096);
    seal_fragment(&header, payload, page).unwrap();
    bytes
}

/// Answers each request with the whole fragment, and checks each push, until the connection ends.
fn run_node(stream: TcpStream) {
    let (mut session, fragment, mut scratch) = (open_session(stream, true), fragment(), vec![0; 1 << 20]);
    let (mut came, mut unsent) = (Vec::new(), Vec::new());
    loop {
        session.ready(true, true);
        while let Some(event) = session.next_event(&mut scratch) {
            match event {
                Event::Headers { .. } => {
                    session.respond(STREAM, ":status\n200", true);
                    session.set_reading(STREAM, true);
                }
                Event::Came { scratch_bytes, .. } => came.extend_from_slice(&scratch[..scratch_bytes]),
                Event::Lost(_) => return,
                _ => {}
            }
        }
        while let Some(end) =
            came.get(1..5).map(|word| 5 + u32::from_be_bytes(word.try_into().unwrap()) as usize).filter(|&end| end <= came.len())
        {
            if end > BYTES {
                assert!(came[end - BYTES..end].iter().all(|&byte| byte == 8), "a push has its own bytes");
            } else {
                let id = &came[15..=15 + came[15..].iter().position(|&byte| byte < 0x80).unwrap()];
                unsent.extend([&message_start(id.len() + 2, fragment.len()), id, &[0, 0], &fragment].concat());
            }
            came.drain(..end);
        }
        if !unsent.is_empty() {
            let taken = session.write(STREAM, &mut [IoSlice::new(&unsent)]);
            unsent.drain(..taken);
        }
        thread::yield_now();
    }
}

fn connect(pool: &mut Pool, nodes: &mut Vec<thread::JoinHandle<()>>) -> Arc<Link> {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut session = open_session(TcpStream::connect(listener.local_addr().unwrap()).unwrap(), false);
    nodes.push(thread::spawn(move || run_node(listener.accept().unwrap().0)));
    session.request(":method\nPOST\n:scheme\nhttp\n:authority\nnode\n:path\n/blocks");
    while !matches!(session.next_event(&mut [0; 16]), Some(Event::Headers { .. })) {
        session.ready(true, true);
    }
    pool.adopt(&mut Some(session), STREAM, 1).unwrap()
}

fn view_of(memory: &mut [u8]) -> View {
    // SAFETY: the tests keep the memory, and leave it alone, until its task is reported.
    unsafe { View::new(memory.as_mut_ptr(), memory.len()) }
}

#[test]
fn transfers_give_their_memory_back_also_when_their_links_are_cut() {
    [Sockets::ZeroCopy, Sockets::Epoll].into_iter().for_each(run_transfers);
}

fn run_transfers(sockets: Sockets) {
    let (mut pool, mut nodes, mut tasks, began) = (Pool::new(2, sockets).unwrap(), Vec::new(), BTreeMap::new(), Instant::now());
    let mut links = [(); 2].map(|()| connect(&mut pool, &mut nodes));
    let (mut last_task, mut done_count, mut dropped_count) = (0, 0, 0);
    while done_count < TASKS_MIN || dropped_count == 0 {
        assert!(began.elapsed() < PATIENCE, "the transfers end");
        while tasks.len() < 8 {
            last_task += 1;
            let memory = tasks.entry(last_task).or_insert(vec![8; BYTES]);
            let transfer = match last_task % 2 {
                0 => Transfer::Fetch(Fetch { name: NAME, ticket: vec![1], first_block: 0, target: view_of(memory) }),
                _ => Transfer::Push { head: vec![1], fragment: view_of(memory) },
            };
            assert!(pool.transfer(1, last_task, transfer));
            match last_task % 64 {
                0 => pool.cut(1),
                32 => links.iter().for_each(|link| link.close()),
                _ => {
                    links[last_task as usize % 2].with(Session::ping);
                    continue;
                }
            }
            links = [(); 2].map(|()| connect(&mut pool, &mut nodes));
        }
        links.iter().for_each(|link| while link.next_event().is_some() {});
        for (task, outcome) in pool.take_news().tasks {
            let mut memory = tasks.remove(&task).expect("a task is reported once");
            assert!(outcome == Outcome::Dropped || (outcome == Outcome::Done && memory == [7 + task as u8 % 2; BYTES]));
            *(if outcome == Outcome::Done { &mut done_count } else { &mut dropped_count }) += 1;
            std::hint::black_box(&mut memory).fill(0);
        }
        thread::yield_now();
    }
    pool.stop();
    assert_eq!(pool.take_news().tasks.len(), tasks.len());
    nodes.into_iter().for_each(|node| node.join().unwrap());
}

#[test]
fn no_reply_follows_a_recall_and_each_read_ends_once() {
    let (mut pool, mut reads, mut loans) = (Pool::new(2, Sockets::Best).unwrap(), Reads::default(), BTreeMap::new());
    let (mut ended_count, mut written_count, began) = (0, 0, Instant::now());
    let read: Vec<_> = [15 << 32 | 80, 77, 5, 0, 0, 9, 0, BYTES as u64, 0, 0].into_iter().flat_map(u64::to_le_bytes).collect();
    for round in 1u32.. {
        assert!(began.elapsed() < PATIENCE, "all reads and loans end");
        if written_count < TASKS_MIN {
            let (version, has_lease) = (u64::from(round), Arc::new(AtomicBool::new(true)));
            reads.permit(9, Permit { ino: 5, version, size: BYTES as u64, until_ms: 200.0, fills_pages: true });
            reads.lend(version, 0..BYTES as u64, Box::new(pool.receipt(round)));
            assert!((0..4).all(|_| reads.takes(&read, || 0.0)));
            reads.fill(version, 0, vec![Box::new(view_of(loans.entry(round).or_insert(vec![7; BYTES])))]);
            for answer in reads.take_due(|| 0.0) {
                let has_lease = Arc::clone(&has_lease);
                let reply = move |parts: &[IoSlice]| {
                    assert!(*parts[1] == [7; BYTES] && has_lease.load(Ordering::Relaxed));
                    true
                };
                pool.run(BYTES, move || answer.write(|| 0.0, reply));
            }
            reads.withdraw(version, 0);
            (0..round % 4).for_each(|_| thread::yield_now());
            reads.revoke(Some(5));
            has_lease.store(false, Ordering::Relaxed);
            let before = written_count;
            while reads.sweep(0.0, 0.0) {
                reads.reap(|_| written_count += 1);
            }
            ended_count += written_count - before + reads.returned.drain(..).count();
            assert_eq!(ended_count, 4 * round as usize);
            reads.progress.clear();
        } else if loans.is_empty() {
            break;
        }
        let news = pool.take_news();
        assert_eq!(news.failure, None);
        news.tasks.iter().for_each(|(task, _)| std::hint::black_box(loans.remove(task).expect("a loan ends once")).fill(0));
    }
}
