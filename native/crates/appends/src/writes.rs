//! Writes a frame to the copies of a journal file, through a ring of its own.
//!
//! Invariant: each write has its own memory. So a drive that hangs keeps one slot, and no more.

use crate::frame::BLOCK_BYTES;
use cfs_uring::{Choice, Driver, ForeignView, HEADER_WORDS, Operation, Options, VIEW_WORDS};
use std::io;
use std::os::fd::RawFd;

const SLOTS: usize = 32;
const WRITE_WORDS: usize = HEADER_WORDS + VIEW_WORDS;

/// Encrypts the bytes for an offset in the file. False: it has failed.
pub type Encrypt = Box<dyn Fn(&mut [u8], u64) -> bool>;

/// It is open with O_DSYNC.
pub struct FileCopy {
    pub fd: RawFd,
    pub encrypt: Option<Encrypt>,
}

pub struct Writes {
    /// It is dropped first, and waits for the writes in flight.
    driver: Driver,
    memory: Vec<Vec<u8>>,
    free_slots: Vec<u32>,
}

impl Writes {
    pub fn open() -> io::Result<Self> {
        let options =
            Options { engine: Choice::Ring, slots: SLOTS as u32, pool_bytes: 0, submission_words: SLOTS * WRITE_WORDS, thread_count: 0 };
        Ok(Self { driver: Driver::open(options)?, memory: vec![Vec::new(); SLOTS], free_slots: (0..SLOTS as u32).collect() })
    }

    pub fn poll_fd(&self) -> RawFd {
        self.driver.poll_fd()
    }

    pub fn has_room(&self, copy_count: usize) -> bool {
        copy_count <= self.free_slots.len()
    }

    pub fn is_idle(&self) -> bool {
        self.has_room(SLOTS)
    }

    /// Returns the slot of each copy. After an error nothing more may be started.
    pub fn start(&mut self, copies: &[FileCopy], offset: usize, frame: &[u8]) -> io::Result<Vec<u32>> {
        let slots = self.free_slots.split_off(self.free_slots.len() - copies.len());
        let mut views = Vec::with_capacity(copies.len());
        for (index, (copy, &slot)) in copies.iter().zip(&slots).enumerate() {
            let memory = &mut self.memory[slot as usize];
            memory.resize(memory.len().max(frame.len() + BLOCK_BYTES), 0);
            let skip = memory.as_ptr().align_offset(BLOCK_BYTES);
            let pages = &mut memory[skip..skip + frame.len()];
            pages.copy_from_slice(frame);
            if copy.encrypt.as_ref().is_some_and(|encrypt| !encrypt(pages, offset as u64)) {
                return Err(io::Error::other("a frame cannot be encrypted"));
            }
            views.push(ForeignView { address: pages.as_mut_ptr(), length: pages.len() });
            let (length, flags) = (frame.len() as f64, 0.0);
            let header = [slot.into(), f64::from(Operation::Write as u8), copy.fd.into(), offset as f64, length, flags, 1.0];
            for (at, word) in header.into_iter().chain([-1.0 - index as f64, length]).enumerate() {
                self.driver.arena().store_submission(index * WRITE_WORDS + at, word);
            }
        }
        // SAFETY: the memory of a slot changes only after it was reported, and outlives the driver.
        unsafe { self.driver.submit(copies.len() * WRITE_WORDS, &views) }.map_err(io::Error::other)?;
        Ok(slots)
    }

    /// The slots that have ended, and whether each has written all its bytes.
    pub fn reap(&mut self) -> io::Result<Vec<(u32, bool)>> {
        let count = self.driver.reap()?;
        let word = |at| self.driver.arena().completion(at);
        let ended: Vec<_> = (0..count).map(|index| (word(2 * index) as u32, word(2 * index + 1) > 0.0)).collect();
        self.free_slots.extend(ended.iter().map(|&(slot, _)| slot));
        Ok(ended)
    }
}
