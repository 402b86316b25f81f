//! The fetches and pushes of one link. Formats: blocks-format.ts in packages/session.
//!
//! Invariants: a payload is written only to the target of the fetch that has asked for exactly so
//! many bytes. A fetch ends only when no reply of it is due.

use crate::decoder::{Decoder, Reply};
use crate::fetch::{Fetch, KnownChecksums};
use crate::mailbox::Load;
use crate::reports::{Outcome, Receipt};
use crate::view::View;
use cfs_store::{BLOCK_BYTES, HEADER_BYTES};
use cfs_wire::{message_start, push_varint};
use std::collections::{BTreeMap, VecDeque};
use std::io::IoSlice;
use std::sync::Arc;

/// The low bits of the id of a request say what it asks for.
const HEADER: u64 = 1;
const BLOCKS: u64 = 2;
const BOTH: u64 = HEADER | BLOCKS;
/// Messages that share one write.
const MESSAGES_PER_WRITE: usize = 32;

pub enum Transfer {
    Fetch(Fetch),
    /// It is done when all of it is encrypted. A push has no reply.
    Push {
        head: Vec<u8>,
        fragment: View,
    },
}

impl Transfer {
    pub(crate) fn length(&self) -> usize {
        match self {
            Self::Fetch(Fetch { target: view, .. }) | Self::Push { fragment: view, .. } => view.length(),
        }
    }
}

struct Fetching {
    fetch: Fetch,
    /// The bits of the requests that have no reply yet.
    due: u64,
    checksums: Option<Arc<[u8]>>,
    /// So much of the target has passed with these checksums.
    good_bytes: usize,
    errno: u16,
    receipt: Receipt,
    _load: Load,
}

struct Message {
    start: Vec<u8>,
    push: Option<(View, Receipt, Load)>,
}

impl Message {
    fn parts(&self) -> [&[u8]; 2] {
        [&self.start, self.push.as_ref().map_or(&[], |push| push.0.as_ref())]
    }

    fn length(&self) -> usize {
        self.parts().iter().map(|part| part.len()).sum()
    }
}

/// The reply whose payload is arriving.
struct Arriving {
    fetching: Fetching,
    id: u64,
    header_left: usize,
    blocks_left: usize,
}

impl Arriving {
    /// A block that still lies in the cache costs a quarter of the time.
    fn verify_new_blocks(&mut self) {
        let Fetching { fetch, checksums: Some(checksums), good_bytes, .. } = &mut self.fetching else { return };
        let end = (fetch.target.length() - self.blocks_left) / BLOCK_BYTES * BLOCK_BYTES;
        if self.blocks_left > 0 && fetch.is_good(*good_bytes..end, checksums) {
            *good_bytes = end;
        }
    }
}

#[derive(Default)]
pub(crate) struct Transfers {
    decoder: Decoder,
    /// By the id of their requests, without its low bits.
    fetches: BTreeMap<u64, Fetching>,
    last_id: u64,
    arriving: Option<Arriving>,
    page: Vec<u8>,
    unsent: VecDeque<Message>,
    /// Of the first message.
    sent_bytes: usize,
}

impl Transfers {
    pub fn begin(&mut self, transfer: Transfer, receipt: Receipt, load: Load, known: &KnownChecksums) {
        let fetch = match transfer {
            Transfer::Fetch(fetch) => fetch,
            Transfer::Push { head, fragment } => {
                let start = [message_start(head.len(), fragment.length()), head].concat();
                return self.unsent.push_back(Message { start, push: Some((fragment, receipt, load)) });
            }
        };
        self.last_id += BOTH + 1;
        let checksums = known.of(&fetch.name);
        let (offset, length) = (HEADER_BYTES + fetch.first_block * BLOCK_BYTES, fetch.target.length());
        let requests = match (&checksums, fetch.first_block) {
            (Some(_), _) => &[(BLOCKS, offset, length)][..],
            (None, 0) => &[(BOTH, 0, offset + length)],
            (None, _) => &[(HEADER, 0, HEADER_BYTES), (BLOCKS, offset, length)],
        };
        let mut due = 0;
        for &(bits, offset, length) in requests {
            let mut head = Vec::with_capacity(128);
            [self.last_id | bits, fetch.ticket.len() as u64].into_iter().for_each(|value| push_varint(&mut head, value));
            head.extend_from_slice(&fetch.ticket);
            [offset, length].into_iter().for_each(|value| push_varint(&mut head, value as u64));
            self.unsent.push_back(Message { start: [message_start(head.len(), 0), head].concat(), push: None });
            due |= bits;
        }
        self.fetches.insert(self.last_id, Fetching { fetch, due, checksums, good_bytes: 0, errno: 0, receipt, _load: load });
    }

    /// `write` returns how many bytes the stream has taken.
    pub fn send(&mut self, mut write: impl FnMut(&mut [IoSlice]) -> usize) {
        while !self.unsent.is_empty() {
            // A push ends its write, so that its memory is free as early as possible.
            let count = self.unsent.iter().position(|message| message.push.is_some()).map_or(usize::MAX, |at| at + 1);
            let parts = self.unsent.iter().take(count.min(MESSAGES_PER_WRITE)).flat_map(Message::parts);
            let mut pieces: Vec<_> = parts.filter(|part| !part.is_empty()).map(IoSlice::new).collect();
            let mut pieces = pieces.as_mut_slice();
            IoSlice::advance_slices(&mut pieces, self.sent_bytes);
            let total: usize = pieces.iter().map(|piece| piece.len()).sum();
            let taken = write(pieces);
            self.sent_bytes += taken;
            while self.unsent.front().is_some_and(|message| message.length() <= self.sent_bytes)
                && let Some(message) = self.unsent.pop_front()
            {
                self.sent_bytes -= message.length();
                if let Some((_, receipt, _)) = message.push {
                    receipt.report(Outcome::Done);
                }
            }
            if taken < total {
                return;
            }
        }
    }

    /// Where the next bytes of the stream belong. `came` must hear how many were put there.
    pub fn target(&mut self) -> Option<&mut [u8]> {
        let arriving = self.arriving.as_mut().filter(|arriving| arriving.header_left == 0)?;
        let target = arriving.fetching.fetch.target.as_mut();
        let filled = target.len() - arriving.blocks_left;
        Some(&mut target[filled..])
    }

    /// `bytes` follow those in the target. After an error the link must end.
    pub fn came(&mut self, target_bytes: usize, mut bytes: &[u8], known: &KnownChecksums) -> Result<(), &'static str> {
        if let Some(arriving) = &mut self.arriving {
            arriving.blocks_left -= target_bytes;
        }
        loop {
            let Some(arriving) = &mut self.arriving else {
                let Some(reply) = self.decoder.next_reply(&mut bytes)? else { return Ok(()) };
                self.arriving = Some(self.expect(&reply).ok_or("a reply does not fit its request")?);
                continue;
            };
            let (header, rest) = bytes.split_at(bytes.len().min(arriving.header_left));
            let blocks;
            (blocks, bytes) = rest.split_at(rest.len().min(arriving.blocks_left));
            self.page.extend_from_slice(header);
            let target = arriving.fetching.fetch.target.as_mut();
            let filled = target.len() - arriving.blocks_left;
            target[filled..][..blocks.len()].copy_from_slice(blocks);
            arriving.header_left -= header.len();
            arriving.blocks_left -= blocks.len();
            if !header.is_empty() && arriving.header_left == 0 {
                arriving.fetching.checksums = arriving.fetching.fetch.checksums_in(&self.page);
            }
            arriving.verify_new_blocks();
            let Some(whole) = self.arriving.take_if(|arriving| arriving.header_left + arriving.blocks_left == 0) else { return Ok(()) };
            self.arrived(whole, known);
        }
    }

    fn expect(&mut self, &Reply { id, errno, payload_bytes }: &Reply) -> Option<Arriving> {
        let mut fetching = self.fetches.remove(&(id & !BOTH))?;
        let bits = id & BOTH;
        let has = |bit: u64| usize::from(errno == 0 && bits & bit != 0);
        let (header_left, blocks_left) = (has(HEADER) * HEADER_BYTES, has(BLOCKS) * fetching.fetch.target.length());
        if bits == 0 || bits & !fetching.due != 0 || payload_bytes != header_left + blocks_left {
            return None;
        }
        fetching.due &= !bits;
        fetching.errno = fetching.errno.max(errno.try_into().unwrap_or(u16::MAX));
        self.page.clear();
        Some(Arriving { fetching, id: id & !BOTH, header_left, blocks_left })
    }

    fn arrived(&mut self, Arriving { fetching, id, .. }: Arriving, known: &KnownChecksums) {
        if fetching.due != 0 {
            self.fetches.insert(id, fetching);
            return;
        }
        let Fetching { fetch, checksums, good_bytes, errno, receipt, .. } = fetching;
        receipt.report(if errno == 0 { fetch.verify(checksums, good_bytes, known) } else { Outcome::Refused(errno) });
    }
}

#[cfg(test)]
#[path = "transfers_tests.rs"]
mod tests;
