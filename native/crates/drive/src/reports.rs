//! What the threads tell the event loop. It takes the news in batches.

use crate::lock;
use cfs_uring::Signal;
use std::io;
use std::sync::Mutex;
use std::time::Duration;

/// Further reads add their bytes to the last one.
const READS_MAX: usize = 1 << 16;

#[derive(Default)]
pub struct News {
    /// Links whose sessions have events.
    pub links: Vec<u32>,
    /// Loans of drives that have ended. No thread has a file of them open any more.
    pub loans: Vec<u32>,
    /// Orders whose fragments have come, with their proofs. That of a wrong fragment is empty.
    pub checked: Vec<(u32, Vec<u8>)>,
    /// Fragments wait for their orders. `Pushes::expire` takes this number.
    pub unordered: Option<u64>,
    /// Writes that have ended, with their errno or 0.
    pub stored: Vec<(u32, i32)>,
    /// Why a thread has ended.
    pub failure: Option<String>,
}

pub struct Reports {
    pub signal: Signal,
    news: Mutex<News>,
    /// Bytes and milliseconds of each answered read.
    reads: Mutex<Vec<[f64; 2]>>,
}

impl Reports {
    pub fn new() -> io::Result<Self> {
        Ok(Self { signal: Signal::new()?, news: Mutex::default(), reads: Mutex::default() })
    }

    pub fn tell(&self, change: impl FnOnce(&mut News)) {
        change(&mut lock(&self.news));
        self.signal.raise();
    }

    pub fn take_news(&self) -> News {
        self.signal.clear();
        std::mem::take(&mut lock(&self.news))
    }

    /// Only the first read of a batch wakes the event loop.
    pub fn count_read(&self, length: usize, took: Duration) {
        let mut reads = lock(&self.reads);
        match reads.len() {
            READS_MAX => reads[READS_MAX - 1][0] += length as f64,
            _ => reads.push([length as f64, took.as_secs_f64() * 1000.0]),
        }
        if reads.len() == 1 {
            self.signal.raise();
        }
    }

    pub fn take_reads(&self) -> Vec<[f64; 2]> {
        std::mem::take(&mut lock(&self.reads))
    }
}
