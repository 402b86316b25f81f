//! A READ gets the right bytes or goes back to the loop, whatever happens while it waits.

use crate::{Extent, Permit, Reads};
use cfs_wire::message_start;

fn payload() -> Vec<u8> {
    (0..16_384u32).map(|at| (at % 251) as u8).collect()
}

fn crc(block: &[u8]) -> [u8; 4] {
    let step = |crc: u32, &byte: &u8| (0..8).fold(crc ^ u32::from(byte), |crc, _| (crc >> 1) ^ ((crc & 1) * 0x82f6_3b78));
    (!block.iter().fold(!0, step)).to_le_bytes()
}

fn permit(version: u64) -> Permit {
    Permit { ino: 5, version, size: 12_000, until_ms: 200.0, fills_pages: false }
}

fn request(opcode: u64, handle: u64, offset: u64, length: u64) -> Vec<u8> {
    [opcode << 32 | 80, 77, 5, 0, 0, handle, offset, 2 << 32 | length, 0, 0].into_iter().flat_map(u64::to_le_bytes).collect()
}

/// The file has bytes 100 to 12,100 of the payload, from its byte 1,000 on.
fn table() -> Reads {
    let mut reads = Reads::default();
    let crcs = payload().chunks(4096).flat_map(crc).collect();
    reads.open_link(1);
    reads.permit(9, permit(3));
    reads.learn(3, 1000, Extent { length: 12_000, link: 1, ticket: vec![8], offset: 100, crcs, until_ms: 999.0 });
    reads
}

fn waiting() -> Reads {
    let mut reads = table();
    assert!(reads.takes(&request(15, 9, 5000, 50), || 0.0));
    reads
}

fn good_reply() -> Vec<u8> {
    [&message_start(3, 4096)[..], &[1, 0, 0], &payload()[4096..8192]].concat()
}

fn answers(reads: &mut Reads, stream: &[u8], now_ms: f64) -> usize {
    let mut count = 0;
    for piece in stream.chunks(1500) {
        let reply = |head: &[u8], data: &[u8]| {
            assert_eq!((head, data), (&[66u64.to_le_bytes(), 77u64.to_le_bytes()].concat()[..], &payload()[4100..4150]));
            count += 1;
            true
        };
        reads.came(1, piece, || now_ms, reply);
    }
    count
}

#[test]
fn a_read_asks_for_its_blocks_and_is_answered_once() {
    let mut reads = waiting();
    let mut sent = Vec::new();
    reads.send(|_, bytes| (sent = bytes.to_vec(), bytes.len()).1);
    assert_eq!(sent, [&message_start(7, 0)[..], &[1, 1, 8, 0x80, 0x40, 0x80, 0x20]].concat());
    assert_eq!((answers(&mut reads, &good_reply().repeat(2), 4.0), reads.returned.len()), (1, 0));
    assert_eq!(reads.answered, [9.0, 50.0, 4.0]);
    assert!(!reads.takes(&request(15, 9, 5050, 50), || 0.0), "a sequence is for the loop");
}

#[test]
fn unusual_reads_are_not_taken() {
    for (handle, offset, length) in [(8, 5000, 50), (9, 999, 50), (9, 11_990, 11), (9, 5000, 0), (9, u64::MAX, 50)] {
        assert!(!table().takes(&request(15, handle, offset, length), || 0.0));
    }
    let mut cached = request(15, 9, 5000, 50);
    cached[60] = 0;
    assert!(!table().takes(&cached, || 0.0) && !table().takes(&request(15, 9, 5000, 50), || 101.0));
}

#[test]
fn a_read_goes_back_once_if_anything_happens_before_its_reply() {
    let events: [fn(&mut Reads); 7] = [
        |reads| reads.revoke(Some(5)),
        |reads| reads.revoke(None),
        |reads| reads.permit(9, permit(4)),
        |reads| reads.permit(9, Permit { until_ms: 3.0, ..permit(3) }),
        |reads| reads.close_link(1),
        |reads| assert!(reads.sweep(51.0, 50.0) && !reads.takes(&request(15, 9, 2000, 1), || 51.0)),
        |reads| assert!(!reads.takes(&request(39, 0, 0, 0), || 0.0)),
    ];
    for event in events {
        let mut reads = waiting();
        event(&mut reads);
        assert_eq!(answers(&mut reads, &good_reply(), 4.0), 0);
        assert_eq!(reads.returned, [request(15, 9, 5000, 50)]);
    }
}

#[test]
fn an_interrupt_follows_its_read() {
    let mut reads = waiting();
    assert!(!reads.takes(&request(36, 76, 0, 0), || 0.0) && reads.takes(&request(36, 77, 0, 0), || 0.0));
    assert_eq!(reads.returned, [request(15, 9, 5000, 50), request(36, 77, 0, 0)]);
}

#[test]
fn no_damage_gives_wrong_bytes_or_loses_the_read() {
    for (at, byte) in (0..24).chain([2000, 4000]).flat_map(|at| [0, 1, 9, 0x7f, 0x80, 0xff].map(|byte| (at, byte))) {
        let (mut reads, mut stream) = (waiting(), good_reply());
        stream[at] = byte;
        let count = answers(&mut reads, &stream, 4.0);
        reads.sweep(99.0, 50.0);
        assert_eq!(count + reads.returned.len(), 1);
        assert!(count == 0 || at < 19 || stream == good_reply());
    }
}
