//! A request for blocks, with its ticket.
//!
//! Formats: blocks-format.ts in packages/session, and tickets.ts in packages/drives.
//! Invariant: `check` accepts nothing that the event loop would refuse.

use cfs_wire::{message_start, push_varint};

pub const BLOCK_BYTES: usize = 4096;
/// The largest payload of a frame.
pub const READ_BYTES_MAX: usize = 4 << 20;
const TICKET_VERSION: u8 = 1;
const CODE_BYTES: usize = 16;
const SAFE_INTEGER_MAX: u64 = (1 << 53) - 1;

pub type Key = [u8; 32];

/// A read that a ticket permits.
#[derive(Debug, PartialEq)]
pub struct Permit<'a> {
    pub id: u64,
    pub drive_id: &'a [u8],
    pub container: u64,
    /// In the container.
    pub offset: u64,
    pub length: usize,
}

/// None also for a request with a trace, which begins with 0: the event loop makes its spans.
pub fn check<'a>(head: &'a [u8], key: &Key, now_sec: u64) -> Option<Permit<'a>> {
    let mut head = Reader(head);
    let (id, ticket, offset, length) = (head.varint()?, head.bytes()?, head.varint()?, head.varint()?);
    let (body, code) = ticket.split_last_chunk::<CODE_BYTES>()?;
    let difference = code_of(key, body).iter().zip(code).fold(0, |bits, (one, other)| std::hint::black_box(bits | (one ^ other)));
    if id == 0 || !head.0.is_empty() || difference != 0 {
        return None;
    }
    let mut body = Reader(body.strip_prefix(&[TICKET_VERSION])?);
    let (drive_id, container, begin, size, end_sec) = (body.bytes()?, body.varint()?, body.varint()?, body.varint()?, body.varint()?);
    let is_aligned = [begin, offset, length].iter().all(|bytes| bytes.is_multiple_of(BLOCK_BYTES as u64));
    let is_inside = (1..=READ_BYTES_MAX as u64).contains(&length) && offset + length <= size && begin + size <= SAFE_INTEGER_MAX;
    (now_sec <= end_sec && is_aligned && is_inside).then_some(Permit {
        id,
        drive_id,
        container,
        offset: begin + offset,
        length: length as usize,
    })
}

fn code_of(key: &Key, body: &[u8]) -> [u8; 32] {
    blake3::Hasher::new().update(key).update(body).finalize().into()
}

/// All that comes before the bytes in the message of a reply.
pub fn reply_start(id: u64, length: usize) -> Vec<u8> {
    let mut head = Vec::with_capacity(10);
    push_varint(&mut head, id);
    // No errno, and no text.
    head.extend([0, 0]);
    let mut start = message_start(head.len(), length);
    start.append(&mut head);
    start
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn varint(&mut self) -> Option<u64> {
        let count = self.0.iter().take(8).position(|&byte| byte < 0x80)? + 1;
        let value = self.0.split_off(..count)?.iter().rev().fold(0, |value, &byte| value << 7 | u64::from(byte & 0x7f));
        (value <= SAFE_INTEGER_MAX).then_some(value)
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let count = usize::try_from(self.varint()?).ok()?;
        self.0.split_off(..count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: Key = [7; 32];

    fn varints(values: &[u64]) -> Vec<u8> {
        let mut bytes = Vec::new();
        values.iter().for_each(|&value| push_varint(&mut bytes, value));
        bytes
    }

    fn request(body: &[u8], offset: u64, length: u64) -> Vec<u8> {
        [&varints(&[9, (body.len() + CODE_BYTES) as u64]), body, &code_of(&KEY, body)[..CODE_BYTES], &varints(&[offset, length])].concat()
    }

    fn body() -> Vec<u8> {
        [vec![TICKET_VERSION, 1, b'd'], varints(&[3, 40_960, 8192, 1000])].concat()
    }

    #[test]
    fn a_ticket_opens_blocks_of_its_fragment_until_its_end() {
        let good = request(&body(), 4096, 4096);
        assert_eq!(check(&good, &KEY, 1000), Some(Permit { id: 9, drive_id: b"d", container: 3, offset: 45_056, length: 4096 }));
        assert_eq!((check(&good, &KEY, 1001), check(&good, &[8; 32], 0)), (None, None));
        for (offset, length) in [(4096, 8192), (8192, 4096), (1, 4096), (0, 1), (0, 0), (u64::MAX - 4095, 4096)] {
            assert_eq!(check(&request(&body(), offset, length), &KEY, 0), None);
        }
        assert_eq!(check(&[&good[..], &[0]].concat(), &KEY, 0), None);
        assert_eq!(check(&[&[0], &good[1..]].concat(), &KEY, 0), None);
    }

    #[test]
    fn no_changed_byte_leads_outside_the_fragment_or_to_a_panic() {
        let good = request(&body(), 4096, 4096);
        for at in 0..good.len() {
            assert_eq!(check(&good[..at], &KEY, 0), None);
            for byte in 0..=255 {
                let (mut changed, mut signed) = (good.clone(), body());
                changed[at] = byte;
                if let Some(Permit { drive_id, container, offset, length, .. }) = check(&changed, &KEY, 0) {
                    assert!(drive_id == b"d" && container == 3 && offset >= 40_960 && offset + length as u64 <= 49_152);
                }
                signed[at % body().len()] = byte;
                check(&request(&signed, 0, 4096), &KEY, 0);
            }
        }
    }
}
