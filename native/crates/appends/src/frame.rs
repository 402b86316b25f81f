//! Writes appends as a frame of the journal (journal-format.ts, group-record-format.ts).
//!
//! Invariant: a payload shares its record with its entry. So each first part of a frame is a log.

use crate::appends::{Append, COMMAND};
use crate::crc32c;
use cfs_wire::push_varint;

pub const BLOCK_BYTES: usize = 4096;
const SECTOR_BYTES: usize = 512;
const HEADER_BYTES: usize = 72;
const MAGIC: u32 = 0x4352_4a31;
const RECORD_ENTRY: u8 = 1;
const RECORD_PAYLOAD: u8 = 6;

/// Where the journal goes on. All records before are durable.
pub struct JournalEnd {
    pub file_id: u32,
    pub nonce: [u8; 8],
    pub is_blank: bool,
    /// Both are multiples of a block.
    pub offset: usize,
    pub room: usize,
    pub last_index: u64,
    pub begin_index: u64,
}

pub struct Frame {
    /// In the file.
    pub offset: usize,
    pub bytes: Vec<u8>,
    pub last_index: u64,
}

impl Frame {
    pub fn add(&mut self, end: &JournalEnd, durable_index: u64, appends: &[Append]) {
        let mut head = Vec::new();
        for Append { follower, entries } in appends {
            for entry in entries {
                let begin = |head: &mut Vec<u8>, kind: u8| {
                    head.push(kind);
                    [follower.group, entry.index, follower.term].into_iter().for_each(|number| push_varint(head, number));
                };
                if entry.payload.is_some() {
                    // Who reads a payload reads its head too, so that stays short.
                    self.end_record(end, durable_index, &mut head, &[]);
                    begin(&mut head, RECORD_PAYLOAD);
                }
                begin(&mut head, RECORD_ENTRY);
                head.push(COMMAND);
                push_varint(&mut head, entry.data.len() as u64);
                head.extend(entry.data);
                if let Some(payload) = entry.payload {
                    self.end_record(end, durable_index, &mut head, payload);
                }
            }
        }
        self.end_record(end, durable_index, &mut head, &[]);
    }

    fn end_record(&mut self, end: &JournalEnd, durable_index: u64, head: &mut Vec<u8>, payload: &[u8]) {
        if head.is_empty() {
            return;
        }
        self.last_index += 1;
        let (at, bytes) = (self.bytes.len(), &mut self.bytes);
        bytes.extend([MAGIC, 0, 0, 0, 0, end.file_id, (self.offset + at) as u32].map(u32::to_le_bytes).as_flattened());
        bytes.extend(end.nonce);
        bytes.extend([self.last_index, durable_index, end.begin_index].map(u64::to_le_bytes).as_flattened());
        bytes.extend([head.len() as u32, payload.len() as u32, crc32c(payload)].map(u32::to_le_bytes).as_flattened());
        bytes.append(head);
        let crc = crc32c(&bytes[at + 20..]);
        bytes[at + 16..at + 20].copy_from_slice(&crc.to_le_bytes());
        bytes.extend(payload);
        bytes.resize(bytes.len().next_multiple_of(8), 0);
    }

    /// Fills the last block. In a blank file the first record learns how to tell a torn write.
    pub fn seal(&mut self, end: &JournalEnd) {
        let bytes = &mut self.bytes;
        bytes.resize(bytes.len().next_multiple_of(BLOCK_BYTES), 0);
        if end.is_blank {
            let counts = [bytes.len(), bytes.chunks(SECTOR_BYTES).filter(|sector| **sector != [0; SECTOR_BYTES]).count()];
            bytes[8..16].copy_from_slice(counts.map(|count| (count as u32).to_le_bytes()).as_flattened());
            let crc = crc32c(&bytes[8..HEADER_BYTES]);
            bytes[4..8].copy_from_slice(&crc.to_le_bytes());
        }
    }
}
