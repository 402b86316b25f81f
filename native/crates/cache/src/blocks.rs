//! Reads and writes of single blocks.
//!
//! A buffer begins at a page. It has room for the pieces that are asked for, and for two more
//! pages.

use crate::directory::{Directory, ENTRY_BYTES, allocated_bytes, is_pinned};
use crate::eviction::ANY_TIME;
use crate::format::{BLOCK_BYTES, BLOCK_TAGS_BYTES, Block, Id, Kind, PIECE_BYTES};
use crate::ghosts::ABANDONED_MS;
use crate::system::{PAGE_BYTES, found, locked, note_use, now_ms, padded, read_pages, write_pages};
use crate::whole::Whole;
use std::fs::File;
use std::io::{Error, Result};
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

const CUTOFFS_MAX: usize = 1024;

pub enum Lookup {
    /// The bytes begin at this offset of the buffer.
    Hit(usize),
    Wanted,
    Unwanted,
}

#[derive(Clone, Copy)]
pub enum Reason {
    Ahead,
    Read,
    Warmup,
}

pub struct Placing {
    pub reason: Reason,
    pub pin: Option<String>,
    pub whole: Option<(Whole, u32)>,
}

pub(crate) enum Loaded {
    /// From this file.
    Intact(Id, Kind),
    Absent,
    Damaged,
}

fn read_own_file(file: &File, block: &Block, pieces: &Range<usize>, buffer: &mut [u8]) -> bool {
    let tags_bytes = block.tags_bytes();
    let (tags_start, is_read) = if pieces.end == block.size_bytes {
        (pieces.len(), read_pages(file, buffer, pieces.start as u64, pieces.len() + tags_bytes))
    } else {
        let (bytes, rest) = buffer.split_at_mut(padded(pieces.len()));
        let skip = block.size_bytes % PAGE_BYTES;
        let has_tags = read_pages(file, rest, (block.size_bytes - skip) as u64, skip + tags_bytes);
        (bytes.len() + skip, has_tags && read_pages(file, bytes, pieces.start as u64, pieces.len()))
    };
    let mut tags = [0; BLOCK_TAGS_BYTES];
    tags[..tags_bytes].copy_from_slice(&buffer[tags_start..tags_start + tags_bytes]);
    is_read && block.unseal(pieces.start / PIECE_BYTES, &mut buffer[..pieces.len()], &mut tags)
}

impl Directory {
    pub fn read(&self, block: &Block, range: Range<usize>, buffer: &mut [u8]) -> Result<Lookup> {
        assert!(range.start < range.end && range.end <= block.size_bytes, "a read lies in its block");
        let pieces = range.start / PIECE_BYTES * PIECE_BYTES..range.end.next_multiple_of(PIECE_BYTES).min(block.size_bytes);
        let cutoff_ms = match self.load(block, &pieces, buffer)? {
            Loaded::Intact(..) => return Ok(Lookup::Hit(range.start - pieces.start)),
            Loaded::Damaged => ANY_TIME,
            Loaded::Absent if self.is_read_only => return Ok(Lookup::Unwanted),
            Loaded::Absent => {
                let spare_bytes = self.room_bytes()? - block.file_bytes() as i64 - ENTRY_BYTES;
                // Near the limit, puts in flight can take the room. Then this miss must count.
                if spare_bytes > 64 * BLOCK_BYTES as i64 {
                    return Ok(Lookup::Wanted);
                }
                let cutoff_ms = self.ghosts.note_miss(block.id, &range, now_ms());
                if spare_bytes < 0 && !self.has_victim(cutoff_ms)? {
                    return Ok(Lookup::Unwanted);
                }
                cutoff_ms
            }
        };
        let mut cutoffs = locked(&self.cutoffs);
        if cutoffs.len() >= CUTOFFS_MAX {
            cutoffs.clear();
        }
        cutoffs.entry(block.id).and_modify(|known_ms| *known_ms = cutoff_ms.max(*known_ms)).or_insert(cutoff_ms);
        Ok(Lookup::Wanted)
    }

    pub fn has(&self, block: &Block) -> bool {
        self.home_of(block).is_some()
    }

    pub fn keep(&self, block: &Block, pin: Option<&str>, buffer: &mut [u8]) -> Result<bool> {
        let Loaded::Intact(id, kind) = self.load(block, &(0..block.size_bytes), buffer)? else { return Ok(false) };
        pin.map_or(Ok(true), |pin| self.pin(pin, id, kind))
    }

    /// The buffer begins with the block. With a pin, true means that the block is pinned too.
    pub fn put(&self, block: &Block, placing: &Placing, buffer: &mut [u8]) -> Result<bool> {
        let wanted_ms = locked(&self.cutoffs).remove(&block.id);
        let cutoff_ms = match placing.reason {
            Reason::Ahead => 0,
            Reason::Read => wanted_ms.unwrap_or_else(|| now_ms().saturating_sub(ABANDONED_MS)),
            Reason::Warmup => ANY_TIME,
        };
        if self.is_read_only || (placing.pin.is_some() && !self.may_pin(block.file_bytes() as i64) && !self.has(block)) {
            return Ok(false);
        }
        if !block.seal(buffer) {
            return Err(Error::other("AES-256-GCM has failed"));
        }
        let whole = placing.whole.filter(|(whole, index)| self.takes_whole(whole) && whole.fits(block, *index));
        let is_stored = match whole {
            Some((whole, index)) => self.put_into_whole(&whole, index, block, buffer, cutoff_ms)?,
            None => self.has(block) || self.put_own_file(block, &buffer[..block.file_bytes()], cutoff_ms)?,
        };
        self.room_bytes()?;
        let Some(pin) = placing.pin.as_ref().filter(|_| is_stored) else { return Ok(is_stored) };
        let Some((id, kind)) = self.home_of(block) else { return Ok(false) };
        let other = whole.map(|(whole, _)| whole.id).filter(|&whole| whole != id);
        Ok(self.pin(pin, id, kind)? && other.map_or(Ok(true), |whole| self.pin(pin, whole, Kind::Data))?)
    }

    /// The file in which a read would find the block.
    pub(crate) fn home_of(&self, block: &Block) -> Option<(Id, Kind)> {
        let status = self.status(block.id, Kind::Block)?;
        if !status.is_symlink() {
            return (status.len() == block.file_bytes() as u64).then_some((block.id, Kind::Block));
        }
        let (whole, index) = self.pointer(block.id)?;
        self.tags_in_whole(whole, index, block)?;
        self.status(whole, Kind::Data).map(|_| (whole, Kind::Data))
    }

    /// Reads and verifies whole pieces, and counts a use.
    pub(crate) fn load(&self, block: &Block, pieces: &Range<usize>, buffer: &mut [u8]) -> Result<Loaded> {
        let file = match found(self.direct_file(block.id, Kind::Block)) {
            Err(error) if error.raw_os_error() == Some(libc::ELOOP) => return self.load_by_pointer(block, pieces, buffer),
            other => other?,
        };
        let Some(file) = file else { return Ok(Loaded::Absent) };
        if read_own_file(&file, block, pieces, buffer) {
            note_use(&file);
            return Ok(Loaded::Intact(block.id, Kind::Block));
        }
        let status = file.metadata()?;
        if !is_pinned(&status) {
            self.shared.damaged_count.fetch_add(1, Relaxed);
            self.remove(block.id, Kind::Block)?;
        } else if status.len() > 0 {
            self.shared.damaged_count.fetch_add(1, Relaxed);
            // The empty file keeps its pins for the next put.
            self.file(block.id, Kind::Block, libc::O_WRONLY | libc::O_TRUNC)?;
            self.charge(block.id, -allocated_bytes(&status), true)?;
        }
        Ok(Loaded::Damaged)
    }

    fn put_own_file(&self, block: &Block, content: &[u8], cutoff_ms: u64) -> Result<bool> {
        let reserved_bytes = content.len() as i64 + ENTRY_BYTES;
        if !self.reserve(block.id, reserved_bytes, cutoff_ms)? {
            return Ok(false);
        }
        let written = self.write_own_file(block, content);
        // Some file systems report the blocks of a file only seconds after the write.
        let cost_bytes = written.as_ref().map_or(0, |&bytes| if bytes == 0 { 0 } else { bytes.max(reserved_bytes) });
        self.charge(block.id, cost_bytes - reserved_bytes, false)?;
        written?;
        self.shared.stored_bytes.fetch_add(block.size_bytes as i64, Relaxed);
        Ok(true)
    }

    /// Returns the bytes that remain to be charged.
    fn write_own_file(&self, block: &Block, content: &[u8]) -> Result<i64> {
        // The length tells a sweep how much is reserved.
        let fill = |file: &File| file.set_len(content.len() as u64).and_then(|()| write_pages(file, content, 0));
        match self.status(block.id, Kind::Block) {
            Some(_) if self.has(block) => return Ok(0),
            Some(old) if old.is_file() && is_pinned(&old) => {
                fill(&self.file(block.id, Kind::Block, libc::O_WRONLY)?)?;
                return self.charge(block.id, content.len() as i64 - allocated_bytes(&old), true).map(|()| 0);
            }
            Some(_) => self.remove(block.id, Kind::Block)?,
            None => {}
        }
        self.publish(block.id, Kind::Block, fill)
    }
}
