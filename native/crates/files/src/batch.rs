//! Reads the arguments of calls: varints, and byte strings with their length before them.

use std::ffi::CString;
use std::io::{Error, Result};

/// The buffers that a batch names by their index.
pub trait Memory {
    fn bytes(&self, index: usize) -> &[u8];
    fn bytes_mut(&mut self, index: usize) -> &mut [u8];
}

pub struct Batch<'a>(&'a [u8]);

impl<'a> Batch<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Batch(bytes)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn take(&mut self, count: usize) -> &'a [u8] {
        self.0.split_off(..count).expect("the batch is complete")
    }

    pub fn number(&mut self) -> usize {
        let count = self.0.iter().take_while(|byte| **byte >= 0x80).count() + 1;
        self.take(count).iter().rev().fold(0, |value, byte| value << 7 | usize::from(byte & 0x7f))
    }

    /// Zero stands for none, and other numbers are one too large.
    pub fn optional(&mut self) -> Option<u32> {
        self.number().checked_sub(1).map(|value| value as u32)
    }

    pub fn bytes(&mut self) -> &'a [u8] {
        let count = self.number();
        self.take(count)
    }

    pub fn text(&mut self) -> CString {
        CString::new(self.bytes()).expect("a name has no NUL")
    }

    pub fn time(&mut self) -> libc::timespec {
        libc::timespec { tv_sec: i64::from_le_bytes(self.take(8).try_into().expect("8 bytes")), tv_nsec: self.number() as i64 }
    }
}

pub fn number_of(result: Result<u64>) -> f64 {
    result.map_or_else(|error| -f64::from(error.raw_os_error().unwrap_or(libc::EIO)), |value| value as f64)
}

/// The result of a system call that returns -1 when it fails.
pub fn checked(result: impl TryInto<u64>) -> Result<u64> {
    result.try_into().map_err(|_| Error::last_os_error())
}

pub fn failure<T>(errno: i32) -> Result<T> {
    Err(Error::from_raw_os_error(errno))
}
