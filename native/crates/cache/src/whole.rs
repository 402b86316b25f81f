//! Files that lie in one piece, so that the kernel can read them.
//!
//! Invariant: a data file has its size before it has its name, and then gets only the right bytes.
//! It is never cut, extended or zeroed, because a reader may have it open. Damage clears tags only.

use crate::blocks::Loaded;
use crate::directory::{Directory, ENTRY_BYTES, allocated_bytes, cost_bytes, is_pinned};
use crate::eviction::ANY_TIME;
use crate::format::{BLOCK_BYTES, BLOCK_TAGS_BYTES, BUFFER_BYTES, Block, Id, Kind, PIECE_BYTES, TAG_BYTES, parse_pointer};
use crate::pins::protect;
use crate::system::{PAGE_BYTES, Pages, allocate, found, locked, note_use, read_pages, write_pages};
use std::fs::{self, File, Metadata};
use std::io::Result;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt, symlink};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

/// A file that is filled in order gets its space in runs of this many blocks.
const RUN_BLOCKS: u32 = 16;
const VERIFYING_THREADS: u32 = 4;
const QUICK_TIME: Duration = Duration::from_millis(100);

/// The inode, the size, and the time of the last write.
pub type Version = (u64, u64, i64, i64);

fn version_of(status: &Metadata) -> Version {
    (status.ino(), status.len(), status.mtime(), status.mtime_nsec())
}

fn data_offset(index: u32) -> u64 {
    u64::from(index) * BLOCK_BYTES as u64
}

fn tags_offset(index: u32) -> u64 {
    u64::from(index) * BLOCK_TAGS_BYTES as u64
}

#[derive(Clone, Copy)]
pub struct Whole {
    pub id: Id,
    pub size_bytes: u64,
}

pub enum Opening {
    Open(File),
    Incomplete,
    /// It needs `verify_whole`.
    Unverified,
}

impl Whole {
    pub(crate) fn fits(&self, block: &Block, index: u32) -> bool {
        block.cipher.is_none() && block.size_bytes == self.block_bytes(index)
    }

    fn block_bytes(&self, index: u32) -> usize {
        self.size_bytes.saturating_sub(data_offset(index)).min(BLOCK_BYTES as u64) as usize
    }

    fn block(&self, names: &[[u8; 16]], index: u32) -> Block {
        Block::new(&names[index as usize], self.block_bytes(index), None)
    }
}

impl Directory {
    /// It reads no data.
    pub fn open_whole(&self, whole: &Whole, names: &[[u8; 16]]) -> Result<Opening> {
        if !self.takes_whole(whole) || names.len() as u64 != whole.size_bytes.div_ceil(BLOCK_BYTES as u64) {
            return Ok(Opening::Incomplete);
        }
        if let Some(file) = self.open_verified(whole)? {
            return Ok(Opening::Open(file));
        }
        // Files are filled from the start, so a gap is most likely at the end.
        let start = Instant::now();
        let mut indexes = (0..names.len() as u32).rev().take_while(|_| start.elapsed() < QUICK_TIME);
        Ok(if indexes.all(|index| self.has_for(whole, names, index)) { Opening::Unverified } else { Opening::Incomplete })
    }

    /// Brings in the blocks that lie elsewhere, and verifies all.
    pub fn verify_whole(&self, whole: &Whole, names: &[[u8; 16]]) -> Result<Option<File>> {
        if let Some(file) = self.open_verified(whole)? {
            return Ok(Some(file));
        }
        let count = names.len() as u32;
        if !(0..count).all(|index| self.step().is_ok() && self.has_for(whole, names, index)) {
            return Ok(None);
        }
        let Some(file) = self.data_file(whole, libc::O_RDONLY)? else { return Ok(None) };
        note_use(&file);
        if !self.gather(whole, names)? {
            return Ok(None);
        }
        let version = version_of(&file.metadata()?);
        let next = AtomicU32::new(0);
        let verify = || -> Result<u32> {
            let mut pages = Pages::new(whole.block_bytes(0) + PAGE_BYTES, PAGE_BYTES);
            let mut intact_count = 0;
            for index in std::iter::repeat_with(|| next.fetch_add(1, Relaxed)).take_while(|&index| index < count) {
                self.step()?;
                let block = whole.block(names, index);
                let loaded = self.load_from_whole(&file, (whole.id, index), &block, &(0..block.size_bytes), pages.bytes())?;
                intact_count += u32::from(matches!(loaded, Loaded::Intact(..)));
            }
            Ok(intact_count)
        };
        // Through the page cache: the reader that waits for this finds the verified pages there.
        let intact_count = thread::scope(|scope| {
            let others: Vec<_> =
                (1..VERIFYING_THREADS.min(count)).flat_map(|_| thread::Builder::new().spawn_scoped(scope, verify)).collect();
            [verify()].into_iter().chain(others.into_iter().map(|other| other.join().unwrap_or(Ok(0)))).sum::<Result<u32>>()
        })?;
        if intact_count != count {
            return Ok(None);
        }
        let mut verified = locked(&self.verified);
        if verified.len() as i64 >= (self.size_bytes >> 19).min(1 << 20) {
            let eighth = crate::format::random() % 8;
            verified.retain(|id, _| id.0 as u64 % 8 != eighth);
        }
        verified.insert(whole.id, version);
        Ok(Some(file))
    }

    pub(crate) fn takes_whole(&self, whole: &Whole) -> bool {
        (1..=self.size_bytes as u64 / 2).contains(&whole.size_bytes)
    }

    pub(crate) fn pointer(&self, id: Id) -> Option<(Id, u32)> {
        parse_pointer(fs::read_link(self.path(id, Kind::Block)).ok()?.to_str()?)
    }

    /// None: the whole file lacks the block.
    pub(crate) fn tags_in_whole(&self, whole: Id, index: u32, block: &Block) -> Option<[u8; BLOCK_TAGS_BYTES]> {
        let mut tags = [0; BLOCK_TAGS_BYTES];
        self.file(whole, Kind::Tags, libc::O_RDONLY).ok()?.read_exact_at(&mut tags[..block.tags_bytes()], tags_offset(index)).ok()?;
        block.owns(&tags).then_some(tags)
    }

    pub(crate) fn load_by_pointer(&self, block: &Block, pieces: &Range<usize>, buffer: &mut [u8]) -> Result<Loaded> {
        let Some(place) = self.pointer(block.id) else { return Ok(Loaded::Absent) };
        let Some(file) = found(self.direct_file(place.0, Kind::Data))? else { return Ok(Loaded::Absent) };
        note_use(&file);
        self.load_from_whole(&file, place, block, pieces, buffer)
    }

    /// `sealed` has the block and its tags.
    pub(crate) fn put_into_whole(&self, whole: &Whole, index: u32, block: &Block, sealed: &[u8], cutoff_ms: u64) -> Result<bool> {
        // The lock keeps the eviction for this block away from its own file.
        let held = found(self.file(whole.id, Kind::Data, libc::O_RDONLY))?.filter(protect);
        if held.is_none() || self.tags_in_whole(whole.id, index, block).is_none() {
            let reserved_bytes = block.file_bytes() as i64 + ENTRY_BYTES;
            if !self.reserve(whole.id, reserved_bytes, cutoff_ms)? {
                return Ok(self.has(block));
            }
            if !self.write_into_whole(whole, index, block, sealed, reserved_bytes)? {
                return Ok(false);
            }
            self.shared.stored_bytes.fetch_add(block.size_bytes as i64, Relaxed);
        }
        self.point(block, whole.id, index).map(|()| true)
    }

    fn has_for(&self, whole: &Whole, names: &[[u8; 16]], index: u32) -> bool {
        let block = whole.block(names, index);
        self.tags_in_whole(whole.id, index, &block).is_some() || self.has(&block)
    }

    fn open_verified(&self, whole: &Whole) -> Result<Option<File>> {
        let Some(version) = locked(&self.verified).get(&whole.id).copied() else { return Ok(None) };
        let Some(file) = found(self.file(whole.id, Kind::Data, libc::O_RDONLY))?.filter(protect) else { return Ok(None) };
        note_use(&file);
        Ok((version_of(&file.metadata()?) == version).then_some(file))
    }

    fn gather(&self, whole: &Whole, names: &[[u8; 16]]) -> Result<bool> {
        let mut pages = None;
        for index in 0..names.len() as u32 {
            self.step()?;
            let block = whole.block(names, index);
            if self.tags_in_whole(whole.id, index, &block).is_some() {
                continue;
            }
            let buffer = pages.get_or_insert_with(|| Pages::new(BUFFER_BYTES, PAGE_BYTES)).bytes();
            if !self.keep(&block, None, buffer)? || !block.seal(buffer) {
                return Ok(false);
            }
            // The block makes its own room. An eviction could take the next block of this file.
            if self.room_bytes()? < BUFFER_BYTES as i64
                && self.status(block.id, Kind::Block).is_some_and(|old| old.is_file() && !is_pinned(&old))
            {
                self.remove(block.id, Kind::Block)?;
            }
            if !self.put_into_whole(whole, index, &block, buffer, ANY_TIME)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn load_from_whole(
        &self,
        file: &File,
        (whole, index): (Id, u32),
        block: &Block,
        pieces: &Range<usize>,
        buffer: &mut [u8],
    ) -> Result<Loaded> {
        let Some(mut tags) = self.tags_in_whole(whole, index, block) else { return Ok(Loaded::Absent) };
        if read_pages(file, buffer, data_offset(index) + pieces.start as u64, pieces.len())
            && block.unseal(pieces.start / PIECE_BYTES, &mut buffer[..pieces.len()], &mut tags)
        {
            return Ok(Loaded::Intact(whole, Kind::Data));
        }
        self.shared.damaged_count.fetch_add(1, Relaxed);
        locked(&self.verified).remove(&whole);
        self.file(whole, Kind::Tags, libc::O_WRONLY)?.write_all_at(&[0; TAG_BYTES], tags_offset(index))?;
        Ok(Loaded::Damaged)
    }

    /// Opens or makes the data file, and protects it from eviction.
    fn data_file(&self, whole: &Whole, flags: i32) -> Result<Option<File>> {
        let growth = locked(&self.growth);
        let size_bytes = self.status(whole.id, Kind::Data).map(|status| status.len());
        if size_bytes != Some(whole.size_bytes) {
            self.shared.damaged_count.fetch_add(size_bytes.is_some().into(), Relaxed);
            self.remove(whole.id, if size_bytes.is_some() { Kind::Data } else { Kind::Tags })?;
            let bytes = self.publish(whole.id, Kind::Data, |file| file.set_len(whole.size_bytes))?;
            self.charge(whole.id, bytes + ENTRY_BYTES, false)?;
        }
        drop(growth);
        Ok(found(self.file(whole.id, Kind::Data, flags))?.filter(protect))
    }

    fn write_into_whole(&self, whole: &Whole, index: u32, block: &Block, sealed: &[u8], reserved_bytes: i64) -> Result<bool> {
        let (bytes, tags) = sealed[..block.size_bytes + block.tags_bytes()].split_at(block.size_bytes);
        let allocated = self.allocate_in_whole(whole, index, bytes);
        self.charge(whole.id, -reserved_bytes, false)?;
        let Some((file, is_written)) = allocated? else { return Ok(false) };
        if !is_written {
            write_pages(&file, bytes, data_offset(index))?;
        }
        note_use(&file);
        let side = self.file(whole.id, Kind::Tags, libc::O_WRONLY | libc::O_CREAT)?;
        self.growing(whole.id, &side, || side.write_all_at(tags, tags_offset(index))).map(|()| true)
    }

    /// The flag says that it has written the bytes, because the file system cannot allocate ahead.
    fn allocate_in_whole(&self, whole: &Whole, index: u32, bytes: &[u8]) -> Result<Option<(File, bool)>> {
        let Some(file) = self.data_file(whole, libc::O_WRONLY)? else { return Ok(None) };
        let offset = data_offset(index);
        let run_bytes = data_offset(RUN_BLOCKS);
        let starts_run = index.is_multiple_of(RUN_BLOCKS)
            && allocated_bytes(&file.metadata()?) as u64 > offset / 2
            && self.room_bytes()? > 16 * run_bytes as i64;
        let length_bytes = if starts_run { run_bytes.min(whole.size_bytes - offset) } else { bytes.len() as u64 };
        let grow = || if allocate(&file, offset, length_bytes) { Ok(false) } else { write_pages(&file, bytes, offset).map(|()| true) };
        let is_written = self.growing(whole.id, &file, grow)?;
        Ok(Some((file, is_written)))
    }

    fn growing<T>(&self, id: Id, file: &File, grow: impl FnOnce() -> Result<T>) -> Result<T> {
        let _growth = locked(&self.growth);
        let before = file.metadata()?;
        let result = grow();
        self.charge(id, allocated_bytes(&file.metadata()?) - allocated_bytes(&before), is_pinned(&before))?;
        result
    }

    /// A pinned home stays, because the whole file can be evicted.
    fn point(&self, block: &Block, whole: Id, index: u32) -> Result<()> {
        // Two threads that replace the same file would both subtract its bytes.
        let _growth = locked(&self.growth);
        let stays = |(id, kind)| id == whole || self.status(id, kind).is_some_and(|status| is_pinned(&status));
        if self.home_of(block).is_some_and(stays) {
            return Ok(());
        }
        if self.status(block.id, Kind::Block).is_some_and(|old| is_pinned(&old)) {
            self.remove(block.id, Kind::Block)?;
        }
        let old_bytes = self.status(block.id, Kind::Block).map_or(0, |old| cost_bytes(&old));
        let temporary = self.path(block.id.sibling(), Kind::Temporary);
        self.in_folder(block.id, || symlink(format!("{whole}-{index}"), &temporary))?;
        let new_bytes = cost_bytes(&fs::symlink_metadata(&temporary)?);
        fs::rename(temporary, self.path(block.id, Kind::Block))?;
        self.charge(block.id, new_bytes - old_bytes, false)
    }
}
