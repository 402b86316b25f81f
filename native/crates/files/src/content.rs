//! Calls on the content of files. A batch keeps its last few files open.

use crate::batch::{Batch, Memory, checked};
use std::ffi::OsStr;
use std::fs::{File, OpenOptions};
use std::io::{Result, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, OpenOptionsExt};

const OPEN_MAX: usize = 16;
const ZEROS_BYTES: u64 = 1 << 16;

#[derive(Default)]
pub struct Files<'a>(Vec<(&'a [u8], i32, File)>);

fn open(path: &[u8], flags: i32, mode: u32) -> Result<File> {
    let is_written = flags & libc::O_WRONLY != 0;
    let with = |flags| OpenOptions::new().read(!is_written).write(is_written).custom_flags(flags).mode(mode).open(OsStr::from_bytes(path));
    // Only the owner may use O_NOATIME, and not every file system has O_DIRECT.
    with(flags | libc::O_NOFOLLOW | libc::O_NOATIME).or_else(|error| match error.raw_os_error() {
        Some(libc::EPERM | libc::EINVAL) => with(flags & !libc::O_DIRECT | libc::O_NOFOLLOW),
        _ => Err(error),
    })
}

/// Reads until the buffer is full or the file ends.
pub fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> Result<usize> {
    let mut done = 0;
    while done < buffer.len() {
        match file.read_at(&mut buffer[done..], offset + done as u64)? {
            0 => break,
            count => done += count,
        }
    }
    Ok(done)
}

fn allocate(file: &File, mode: i32, offset: u64, length: u64) -> Result<u64> {
    // SAFETY: the descriptor is open, and the call takes no pointer.
    checked(unsafe { libc::fallocate(file.as_raw_fd(), mode, offset as i64, length as i64) })
}

fn punch(file: &File, offset: u64, length: u64) -> Result<u64> {
    match allocate(file, libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE, offset, length) {
        Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => {
            let end = file.metadata()?.len().min(offset + length);
            for at in (offset..end).step_by(ZEROS_BYTES as usize) {
                file.write_all_at(&vec![0; ZEROS_BYTES.min(end - at) as usize], at)?;
            }
            Ok(0)
        }
        result => result,
    }
}

/// lseek(2) refuses an offset past the limit, so this search changes nothing.
fn size_limit(mut file: &File) -> u64 {
    (0..53).rev().fold(0, |size, bit| if file.seek(SeekFrom::Start(size | 1 << bit)).is_ok() { size | 1 << bit } else { size })
}

impl<'a> Files<'a> {
    pub fn get(&mut self, path: &'a [u8], flags: i32) -> Result<&File> {
        match self.0.iter().rposition(|entry| entry.1 == flags && entry.0 == path) {
            Some(index) => Ok(&self.0[index].2),
            None => Ok(self.keep(path, flags, open(path, flags, 0)?)),
        }
    }

    fn keep(&mut self, path: &'a [u8], flags: i32, file: File) -> &File {
        if self.0.len() == OPEN_MAX {
            self.0.remove(0);
        }
        self.0.push((path, flags, file));
        &self.0[self.0.len() - 1].2
    }

    /// Each of these calls has a path and two numbers.
    pub fn call(&mut self, code: usize, batch: &mut Batch<'a>, memory: &mut dyn Memory) -> Result<u64> {
        let (path, first, second) = (batch.bytes(), batch.number() as u64, batch.number());
        if code == 1 {
            self.keep(path, libc::O_WRONLY, open(path, libc::O_WRONLY | libc::O_CREAT, first as u32)?);
            return Ok(0);
        }
        let file = self.get(path, if code < 10 { libc::O_WRONLY } else { libc::O_RDONLY })?;
        let fd = file.as_raw_fd();
        match code {
            2 => file.write_all_at(memory.bytes(second), first).map(|()| 0),
            3 => file.set_len(first).map(|()| 0),
            4 => allocate(file, libc::FALLOC_FL_KEEP_SIZE, first, second as u64),
            5 => punch(file, first, second as u64),
            // SAFETY: the descriptor is open, and the call takes no pointer.
            6 => checked(unsafe { libc::sync_file_range(fd, 0, 0, libc::SYNC_FILE_RANGE_WRITE) }),
            7 => allocate(file, 0, first, second as u64),
            10 => read_at(file, memory.bytes_mut(second), first).map(|count| count as u64),
            11 => file.sync_data().map(|()| 0),
            // SAFETY: as above.
            12 => checked(unsafe { libc::syncfs(fd) }),
            // SAFETY: as above.
            13 => checked(unsafe { libc::lseek(fd, first as i64, libc::SEEK_DATA) }),
            // SAFETY: as above.
            14 => checked(unsafe { libc::posix_fadvise(fd, first as i64, second as i64, libc::POSIX_FADV_DONTNEED) }),
            15 => Ok(size_limit(file)),
            _ => panic!("call {code} does not exist"),
        }
    }
}
