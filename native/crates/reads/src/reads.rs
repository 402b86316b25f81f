//! The tables, and the READs that wait for a node. Times are milliseconds of one monotonic clock.

use crate::ahead::Ahead;
use crate::replies::parse;
use crate::request::{Request, field};
use cfs_wire::{message_start, push_varint};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::rc::Rc;

const BLOCK: u64 = 4096;
const READ_BYTES_MAX: u64 = 64 << 10;
/// Requests of a link without a reply. A node allows four times as many.
const WAITING_MAX: usize = 256;
const EXTENT_BYTES_MAX: usize = 16 << 20;
const ANSWERED_MAX: usize = 3 << 16;
/// A READ begins only if its permit lasts so much longer.
const MARGIN_MS: f64 = 100.0;
const READ: u32 = 15;
const INTERRUPT: u32 = 36;
const IOCTL: u32 = 39;
const INVALIDATE_INODE: u32 = 2;

/// The vfs would answer reads of a handle from this version of its file.
pub struct Permit {
    pub ino: u64,
    pub version: u64,
    pub size: u64,
    pub until_ms: f64,
    /// Also reads for the page cache.
    pub fills_pages: bool,
}

/// Bytes of a version that lie in one fragment, uncompressed.
pub struct Extent {
    pub length: u64,
    pub link: u32,
    pub ticket: Vec<u8>,
    /// In the payload of the fragment.
    pub offset: u64,
    /// Of all blocks of that payload.
    pub crcs: Rc<[u8]>,
    pub until_ms: f64,
}

struct Read {
    request: Request,
    /// Of its extent: the version, and the offset in the file.
    key: (u64, u64),
    offset: u64,
    crcs: Rc<[u8]>,
    began_ms: f64,
}

#[derive(Default)]
struct Link {
    input: Vec<u8>,
    output: Vec<u8>,
    /// None: the READ went back to the loop. Until its reply has come the link gets no more.
    waiting: BTreeMap<u64, Option<Read>>,
    abandoned: usize,
}

#[derive(Default)]
pub struct Reads {
    /// By handle, with the end of its last read.
    pub(crate) permits: BTreeMap<u64, (Permit, u64)>,
    pub(crate) ahead: Ahead,
    extents: BTreeMap<(u64, u64), Extent>,
    extent_bytes: usize,
    links: BTreeMap<u32, Link>,
    last_id: u64,
    /// Requests for the event loop. It gets them before any newer one.
    pub returned: VecDeque<Vec<u8>>,
    /// Handle, bytes and milliseconds of each answer.
    pub answered: Vec<f64>,
    /// Version, offset and length of the READs that were taken for loans. One that went back to the
    /// event loop comes again with a negative length.
    pub progress: Vec<f64>,
    /// A READ has reached the end of a loan, so the event loop should read further ahead.
    pub is_progress_due: bool,
}

fn cost_of(extent: &Extent) -> usize {
    128 + extent.ticket.len() + extent.crcs.len()
}

impl Reads {
    pub fn permit(&mut self, handle: u64, permit: Permit) {
        let last_end = self.permits.get(&handle).map_or(u64::MAX, |known| known.1);
        self.permits.insert(handle, (permit, last_end));
    }

    /// None: of all files. It waits for the threads that are answering under these permits.
    pub fn revoke(&mut self, ino: Option<u64>) {
        self.permits.retain(|_, (permit, _)| ino.is_some_and(|ino| ino != permit.ino));
        if self.ahead.is_busy() {
            let kept: BTreeSet<_> = self.permits.keys().copied().collect();
            self.recall_ahead(|request| !kept.contains(&request.handle()));
        }
    }

    /// Sees notifications before the kernel does. No page is filled after its file was invalidated.
    pub fn notifies(&mut self, mut messages: &[u8]) {
        // fuse_out_header and fuse_notify_inval_inode_out: | length 4 | code 4 | zero 8 | node 8 |
        // A READ can outlast its permit.
        while (!self.permits.is_empty() || self.ahead.is_busy())
            && let Some(message) = messages.split_off(..(field(messages, 0) as u32 as usize).max(1))
        {
            if field(message, 4) as u32 == INVALIDATE_INODE {
                let node = field(message, 16);
                self.permits.values_mut().for_each(|(permit, _)| permit.fills_pages &= permit.ino != node);
                self.recall_ahead(|request| request.node() == node && !request.is_direct());
            }
        }
    }

    pub fn learn(&mut self, version: u64, begin: u64, extent: Extent) {
        self.forget((version, begin));
        if self.extent_bytes > EXTENT_BYTES_MAX {
            (self.extents, self.extent_bytes) = Default::default();
        }
        self.extent_bytes += cost_of(&extent);
        self.extents.insert((version, begin), extent);
    }

    fn forget(&mut self, key: (u64, u64)) {
        self.extent_bytes -= self.extents.remove(&key).as_ref().map_or(0, cost_of);
    }

    pub fn open_link(&mut self, number: u32) {
        self.links.insert(number, Link::default());
    }

    pub fn close_link(&mut self, number: u32) {
        let reads = self.links.remove(&number).into_iter().flat_map(|link| link.waiting.into_values().flatten());
        self.returned.extend(reads.map(|read| read.request.0.to_vec()));
        if self.links.is_empty() {
            (self.extents, self.extent_bytes) = Default::default();
        }
    }

    /// Sees every request of the kernel. True: it is answered here, or comes in `returned`.
    pub fn takes(&mut self, request: &[u8], now_ms: impl FnOnce() -> f64) -> bool {
        match field(request, 4) as u32 {
            READ if !self.permits.is_empty() && self.answered.len() < ANSWERED_MAX => {
                let (Ok(request), now_ms) = (request.try_into().map(Request), now_ms()) else { return false };
                return self.begin_ahead(request, now_ms, MARGIN_MS).or_else(|| self.begin(request, now_ms)).is_some();
            }
            // It may shut the mount down.
            IOCTL => self.revoke(None),
            INTERRUPT => {
                // The loop must see a request before its interrupt.
                self.abandon(|read| read.request.unique() == field(request, 40));
                self.abandon_waiting(|read| read.unique() == field(request, 40));
                if !self.returned.is_empty() {
                    self.returned.push_back(request.to_vec());
                    return true;
                }
            }
            _ => {}
        }
        false
    }

    fn begin(&mut self, request: Request, now_ms: f64) -> Option<()> {
        let (Range { start: begin, end }, length) = (request.range(), request.length());
        let (permit, last_end) = self.permits.get_mut(&request.handle())?;
        // The loop reads ahead for a sequence.
        let is_next = std::mem::replace(last_end, end) == begin;
        let is_plain = request.is_direct() && (1..=READ_BYTES_MAX).contains(&length) && !is_next;
        if !is_plain || end > permit.size || now_ms + MARGIN_MS > permit.until_ms {
            return None;
        }
        let (&key, extent) = self.extents.range((permit.version, 0)..=(permit.version, begin)).next_back()?;
        let link = self.links.get_mut(&extent.link)?;
        if end - key.1 > extent.length || now_ms > extent.until_ms || link.abandoned > 0 || link.waiting.len() >= WAITING_MAX {
            return None;
        }
        let offset = extent.offset + (begin - key.1);
        let read = Read { request, key, offset, crcs: Rc::clone(&extent.crcs), began_ms: now_ms };
        self.last_id += 1;
        let mut head = Vec::with_capacity(128);
        push_varint(&mut head, self.last_id);
        push_varint(&mut head, extent.ticket.len() as u64);
        head.extend_from_slice(&extent.ticket);
        // The header of the fragment is its first block.
        push_varint(&mut head, (offset / BLOCK + 1) * BLOCK);
        push_varint(&mut head, (offset % BLOCK + length).next_multiple_of(BLOCK));
        link.output.extend(message_start(head.len(), 0));
        link.output.extend(head);
        link.waiting.insert(self.last_id, Some(read));
        Some(())
    }

    /// `write` returns how many bytes the link has taken.
    pub fn send(&mut self, mut write: impl FnMut(u32, &[u8]) -> usize) {
        for (&number, link) in self.links.iter_mut().filter(|(_, link)| !link.output.is_empty()) {
            let taken = write(number, &link.output);
            link.output.drain(..taken);
        }
    }

    /// Bytes of a link. `reply` writes to the kernel, and says whether that worked. Returns false
    /// if the stream is malformed; the link is closed then.
    pub fn came(&mut self, number: u32, bytes: &[u8], now_ms: impl Fn() -> f64, mut reply: impl FnMut(&[u8], &[u8]) -> bool) -> bool {
        let Some(link) = self.links.get_mut(&number) else { return true };
        let mut failed = Vec::new();
        link.input.extend_from_slice(bytes);
        let used = parse(&link.input, |id, blocks| {
            let Some(read) = link.waiting.remove(&id) else { return };
            let Some(Read { request, key, offset, crcs, began_ms }) = read else { return link.abandoned -= 1 };
            let (handle, skip, length) = (request.handle(), (offset % BLOCK) as usize, request.length() as usize);
            let count = (skip + length).div_ceil(BLOCK as usize);
            let is_good = blocks.len() == count * BLOCK as usize
                && matches!(cfs_store::first_bad_block(blocks, &crcs, (offset / BLOCK) as usize, count), Ok(None));
            let now_ms = now_ms();
            let is_permitted = self
                .permits
                .get(&handle)
                .is_some_and(|(permit, _)| permit.version == key.0 && now_ms <= permit.until_ms && request.range().end <= permit.size);
            if is_good && is_permitted && reply(&request.reply_head(), &blocks[skip..skip + length]) {
                return self.answered.extend([handle as f64, length as f64, now_ms - began_ms]);
            }
            failed.extend((!is_good).then_some(key));
            self.returned.push_back(request.0.to_vec());
        });
        match used {
            Some(count) => drop(link.input.drain(..count)),
            None => self.close_link(number),
        }
        failed.into_iter().for_each(|key| self.forget(key));
        used.is_some()
    }

    /// Late READs go to the loop, which can rebuild their blocks. True while this must be repeated.
    pub fn sweep(&mut self, now_ms: f64, patience_ms: f64) -> bool {
        self.abandon(|read| now_ms - read.began_ms > patience_ms);
        self.permits.retain(|_, (permit, _)| now_ms <= permit.until_ms);
        !self.permits.is_empty() || self.ahead.is_busy() || self.links.values().any(|link| link.waiting.len() > link.abandoned)
    }

    fn abandon(&mut self, is_meant: impl Fn(&Read) -> bool) {
        for link in self.links.values_mut() {
            for read in link.waiting.values_mut().filter_map(|read| read.take_if(|read| is_meant(read))) {
                link.abandoned += 1;
                self.returned.push_back(read.request.0.to_vec());
            }
        }
    }
}
