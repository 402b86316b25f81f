//! A READ gets the bytes of its loans or goes back to the loop, whatever happens before its reply.

use crate::{Answer, Part, Permit, Reads};
use std::sync::{Arc, mpsc};

const DIRECT: u64 = 2 << 32;

fn content(range: std::ops::Range<u64>) -> Vec<u8> {
    range.map(|at| (at % 251) as u8).collect()
}

fn permit(version: u64, fills_pages: bool) -> Permit {
    Permit { ino: 5, version, size: 2900, until_ms: 200.0, fills_pages }
}

fn request(opcode: u64, handle: u64, offset: u64, length: u64) -> Vec<u8> {
    [opcode << 32 | 80, 77, 5, 0, 0, handle, offset, length, 0, 0].into_iter().flat_map(u64::to_le_bytes).collect()
}

fn invalidation(node: u64) -> Vec<u8> {
    [2 << 32 | 40, 0, node, 0, 0].into_iter().flat_map(u64::to_le_bytes).collect()
}

/// Bytes 1,000 to 3,000 are lent in two loans. Each loan holds a clone of the second result.
fn table() -> (Reads, Arc<()>) {
    let (mut reads, receipt) = (Reads::default(), Arc::new(()));
    reads.permit(9, permit(3, true));
    [1000, 2000].into_iter().for_each(|begin| reads.lend(3, begin..begin + 1000, Box::new(Arc::clone(&receipt))));
    (reads, receipt)
}

fn fill(reads: &mut Reads, begin: u64) {
    reads.fill(3, begin, [begin..begin + 600, begin + 600..begin + 1000].map(|range| Box::new(content(range)) as Part).into());
}

/// A READ for the page cache waits for both loans.
fn waiting() -> (Reads, Arc<()>) {
    let (mut reads, receipt) = table();
    assert!(reads.takes(&request(15, 9, 1500, 1200), || 0.0));
    (reads, receipt)
}

fn due(reads: &mut Reads) -> Vec<Arc<Answer>> {
    [1000, 2000].into_iter().for_each(|begin| fill(reads, begin));
    reads.take_due(|| 1.0)
}

fn write(answer: &Answer, now_ms: f64) -> Vec<u8> {
    let mut written = Vec::new();
    answer.write(|| now_ms, |parts| (written = parts.iter().flat_map(|part| part.to_vec()).collect(), true).1);
    written
}

fn assert_returned(reads: &mut Reads) {
    reads.reap(|_| panic!("nothing was written"));
    assert_eq!(reads.returned, [request(15, 9, 1500, 1200)]);
    assert_eq!(reads.progress, [3.0, 1500.0, 1200.0, 3.0, 1500.0, -1200.0]);
    assert!(!reads.sweep(999.0, 50.0));
}

#[test]
fn a_read_across_two_loans_is_answered_once_and_keeps_them_until_then() {
    let (mut reads, receipt) = waiting();
    fill(&mut reads, 1000);
    assert!(reads.take_due(|| 1.0).is_empty() && reads.is_progress_due);
    let answer = due(&mut reads).remove(0);
    [1000, 2000].into_iter().for_each(|begin| reads.withdraw(3, begin));
    assert_eq!(Arc::strong_count(&receipt), 3);
    assert_eq!(write(&answer, 2.0), [&1216u64.to_le_bytes()[..], &77u64.to_le_bytes(), &content(1500..2700)].concat());
    assert_eq!((write(&answer, 2.0).len(), Arc::strong_count(&receipt)), (0, 1));
    reads.reap(|head| assert_eq!(head[8], 77));
    assert_eq!((reads.answered, reads.returned.len()), (vec![9.0, 1200.0, 2.0], 0));
}

#[test]
fn reads_outside_the_loans_or_the_permit_stay_with_the_loop() {
    let (mut reads, _) = table();
    for (handle, offset, length, now_ms) in
        [(8, 1000, 9, 0.0), (9, 999, 9, 0.0), (9, 2000, 901, 0.0), (9, 1000, 0, 0.0), (9, 1000, 9, 101.0)]
    {
        assert!(!reads.takes(&request(15, handle, offset, length), || now_ms));
    }
    assert!(!reads.takes(&request(15, 9, u64::MAX, 9), || 0.0));
    reads.permit(9, permit(4, true));
    assert!(!reads.takes(&request(15, 9, 1000, DIRECT | 9), || 0.0));
    reads.permit(9, permit(3, false));
    assert!(!reads.takes(&request(15, 9, 1000, 9), || 0.0));
    assert!(reads.takes(&request(15, 9, 1000, DIRECT | 9), || 0.0));
}

#[test]
fn a_waiting_read_goes_back_after_any_change() {
    let changes: [fn(&mut Reads); 7] = [
        |reads| reads.revoke(Some(5)),
        |reads| reads.revoke(None),
        |reads| reads.permit(9, permit(4, true)),
        |reads| reads.permit(9, permit(3, false)),
        |reads| reads.notifies(&[invalidation(6), invalidation(5)].concat()),
        |reads| reads.withdraw(3, 2000),
        |reads| reads.fill(3, 2000, vec![Box::new([0; 999])]),
    ];
    for change in changes {
        let (mut reads, _) = waiting();
        change(&mut reads);
        assert!(due(&mut reads).is_empty());
        assert_returned(&mut reads);
    }
    let (mut reads, _) = waiting();
    assert!(reads.takes(&request(36, 77, 0, 0), || 0.0));
    assert_eq!(reads.returned, [request(15, 9, 1500, 1200), request(36, 77, 0, 0)]);
}

#[test]
fn no_thread_answers_after_a_recall_or_after_the_permit() {
    type Change = fn(&mut Reads);
    let cases: [(Change, f64); 3] =
        [(|reads| reads.revoke(Some(5)), 2.0), (|reads| reads.notifies(&invalidation(5)), 2.0), (|_| (), 201.0)];
    for (change, now_ms) in cases {
        let (mut reads, _) = waiting();
        let answer = due(&mut reads).remove(0);
        change(&mut reads);
        assert!(write(&answer, now_ms).is_empty());
        assert_returned(&mut reads);
    }
    let (mut reads, _) = waiting();
    let answer = due(&mut reads).remove(0);
    reads.revoke(Some(6));
    reads.notifies(&[&invalidation(6)[..], &[0; 7], &[0xff; 9]].concat());
    assert!(!write(&answer, 2.0).is_empty());
}

#[test]
fn an_invalidation_finds_a_read_whose_permit_has_expired() {
    let (mut reads, _) = waiting();
    assert!(reads.sweep(201.0, 50.0));
    reads.notifies(&invalidation(5));
    assert_returned(&mut reads);
}

#[test]
fn no_damaged_request_or_notification_gives_wrong_bytes_or_a_panic() {
    for (at, byte) in (0..80).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
        let ((mut reads, _), mut read, mut notice) = (table(), request(15, 9, 1500, 1200), invalidation(6).repeat(2));
        (read[at], notice[at]) = (byte, byte);
        assert!(!reads.takes(&read[..at], || 0.0));
        reads.takes(&read, || 0.0);
        reads.notifies(&notice);
        for answer in due(&mut reads) {
            assert_eq!(write(&answer, 2.0)[16..], content(answer.request.range()));
        }
    }
}

#[test]
fn a_recall_waits_for_a_thread_that_is_writing() {
    let (mut reads, _) = waiting();
    let (answer, (sender, events)) = (due(&mut reads).remove(0), mpsc::channel());
    let thread = std::thread::spawn(move || {
        let reply = |_: &[std::io::IoSlice]| {
            sender.send("begun").unwrap();
            (0..1000).for_each(|_| std::thread::yield_now());
            sender.send("written").is_ok()
        };
        answer.write(|| 2.0, reply);
    });
    assert_eq!(events.recv(), Ok("begun"));
    reads.revoke(Some(5));
    assert_eq!(events.try_recv(), Ok("written"));
    thread.join().unwrap();
}
