//! Binding of cfs-cache. Threads touch only memory of the binding, so a call can be abandoned.

use crate::watch::{Watch, Watched};
use crate::{gcm, uv};
use cfs_cache::{Answer, Block, Id, Lane, Lookup, Opening, Pages, Placing, Reason, Service, Whole, find_mistake};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::cell::RefCell;
use std::collections::HashSet;
use std::ffi::c_int;
use std::fs::File;
use std::os::fd::{AsRawFd, FromRawFd, IntoRawFd};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

const HUGE_PAGE_BYTES: usize = 2 << 20;
const FAILED: i32 = -1;
const NEEDS_MORE: i32 = -2;

struct Memory {
    _pages: Pages,
    address: usize,
    size_bytes: usize,
}

/// The part of the memory that one call owns until its answer.
struct Loan(Arc<Memory>, std::ops::Range<usize>);

impl Loan {
    fn bytes(&mut self) -> &mut [u8] {
        // SAFETY: `lend` has checked the range, and JavaScript gives it to one call at a time.
        unsafe { std::slice::from_raw_parts_mut((self.0.address + self.1.start) as *mut u8, self.1.len()) }
    }
}

struct WatchedService {
    watch: Watch,
    service: Arc<Service>,
}

impl Watched for WatchedService {
    fn watch(&self) -> &Watch {
        &self.watch
    }

    fn ready(&self, _: c_int) {
        if !self.watch.call([]) {
            self.close();
        }
    }

    fn close(&self) {
        if self.watch.close() {
            self.service.close();
        }
    }
}

/// JavaScript has one byte of a name in each character.
fn name_bytes(name: &str) -> Vec<u8> {
    name.chars().map(|character| character as u8).collect()
}

#[napi(object)]
pub struct CacheBlock {
    pub name: String,
    pub size_bytes: u32,
    pub is_secret: bool,
}

impl CacheBlock {
    fn block(&self) -> Block {
        Block::new(&name_bytes(&self.name), self.size_bytes as usize, self.is_secret.then_some(gcm::run))
    }
}

#[napi(object)]
pub struct CacheFile {
    pub name: String,
    pub size_bytes: i64,
}

impl CacheFile {
    fn whole(&self) -> Whole {
        Whole { id: Id::of_whole(&name_bytes(&self.name), self.size_bytes as u64), size_bytes: self.size_bytes as u64 }
    }
}

#[napi(object)]
pub struct CachePlace {
    pub file: CacheFile,
    pub index: u32,
}

#[napi(object)]
pub struct CachePlacing {
    pub reason: String,
    pub pin: Option<String>,
    pub whole: Option<CachePlace>,
}

#[napi(object)]
pub struct CacheFigures {
    pub used_bytes: i64,
    pub pinned_bytes: i64,
    pub free_bytes: i64,
    pub stored_bytes: i64,
    pub eviction_count: i64,
    pub damaged_count: i64,
    pub trouble: String,
}

fn flag(is_true: bool) -> Answer {
    Answer::Number(is_true.into())
}

#[napi(catch_unwind)]
pub fn find_cache_mistake(directory: String) -> Option<String> {
    find_mistake(directory.as_ref())
}

/// native/src/cache.ts describes the calls.
#[napi]
pub struct CacheBinding {
    /// None once the threads have ended.
    watched: RefCell<Option<Rc<WatchedService>>>,
    memory: Arc<Memory>,
    texts: RefCell<Vec<String>>,
    /// As numbers, because a collection of the binding must not close a file that is in use.
    files: RefCell<HashSet<i32>>,
}

#[napi]
impl CacheBinding {
    #[napi(constructor, catch_unwind)]
    pub fn new(env: Env, directory: String, size_bytes: i64, memory_bytes: u32, on_answers: Function<'_, (), ()>) -> Result<Self> {
        gcm::stop_at_exit();
        let service = Service::start(directory.into(), size_bytes)?;
        let watch = Watch::new(env.raw(), service.signal.fd(), on_answers.raw()).inspect_err(|_| service.close())?;
        let watched = Rc::new(WatchedService { watch, service });
        Watch::adopt(Rc::<WatchedService>::clone(&watched))?;
        watched.watch.start(uv::READABLE);
        watched.watch.hold_loop(false);
        let mut pages = Pages::new(memory_bytes as usize, HUGE_PAGE_BYTES);
        let start = pages.bytes().as_mut_ptr();
        // SAFETY: the range is ours, and this advice changes no byte. Direct I/O pins huge pages
        // faster.
        unsafe { libc::madvise(start.cast(), memory_bytes as usize, libc::MADV_HUGEPAGE) };
        let memory = Arc::new(Memory { _pages: pages, address: start as usize, size_bytes: memory_bytes as usize });
        Ok(Self { watched: RefCell::new(Some(watched)), memory, texts: RefCell::default(), files: RefCell::default() })
    }

    #[napi(catch_unwind)]
    pub fn memory<'env>(&self, env: &'env Env) -> Result<ArrayBuffer<'env>> {
        let memory = Arc::clone(&self.memory);
        // SAFETY: the memory lives as long as this share of it, which goes with the ArrayBuffer.
        unsafe { ArrayBuffer::from_external(env, memory.address as *mut u8, memory.size_bytes, memory, |_, memory| drop(memory)) }
    }

    #[napi(catch_unwind)]
    pub fn read(&self, call: u32, start: u32, end: u32, block: CacheBlock, offset: u32, length: u32) -> Result<()> {
        let mut loan = self.lend(start, end)?;
        self.watched()?.service.submit(Lane::Read, call, move |directory| {
            Ok(Answer::Number(match directory.read(&block.block(), offset as usize..offset as usize + length as usize, loan.bytes())? {
                Lookup::Hit(start) => start as i32,
                Lookup::Wanted => NEEDS_MORE,
                Lookup::Unwanted => FAILED,
            }))
        });
        Ok(())
    }

    #[napi(catch_unwind)]
    pub fn put(&self, call: u32, start: u32, end: u32, block: CacheBlock, placing: CachePlacing) -> Result<()> {
        let mut loan = self.lend(start, end)?;
        let reason = match placing.reason.as_str() {
            "warmup" => Reason::Warmup,
            "read" => Reason::Read,
            _ => Reason::Ahead,
        };
        let placing = Placing { reason, pin: placing.pin, whole: placing.whole.map(|place| (place.file.whole(), place.index)) };
        self.watched()?.service.submit(Lane::Write, call, move |directory| directory.put(&block.block(), &placing, loan.bytes()).map(flag));
        Ok(())
    }

    #[napi(catch_unwind)]
    pub fn keep(&self, call: u32, start: u32, end: u32, block: CacheBlock, pin: Option<String>) -> Result<()> {
        let mut loan = self.lend(start, end)?;
        self.watched()?
            .service
            .submit(Lane::Write, call, move |directory| directory.keep(&block.block(), pin.as_deref(), loan.bytes()).map(flag));
        Ok(())
    }

    #[napi(catch_unwind)]
    pub fn has(&self, call: u32, blocks: Vec<CacheBlock>) -> Result<()> {
        self.watched()?.service.submit(Lane::Read, call, move |directory| {
            Ok(Answer::Number(blocks.iter().zip(0..31).map(|(block, bit)| i32::from(directory.has(&block.block())) << bit).sum()))
        });
        Ok(())
    }

    #[napi(catch_unwind)]
    pub fn unpin(&self, call: u32, pin: String) -> Result<()> {
        self.watched()?.service.submit(Lane::Long, call, move |directory| directory.unpin(&pin).map(flag));
        Ok(())
    }

    #[napi(catch_unwind)]
    pub fn list_pins(&self, call: u32) -> Result<()> {
        self.watched()?.service.submit(Lane::Read, call, |directory| directory.pins().map(Answer::Texts));
        Ok(())
    }

    #[napi(catch_unwind)]
    pub fn listed_pins(&self) -> Vec<String> {
        self.texts.borrow().clone()
    }

    #[napi(catch_unwind)]
    pub fn open_whole(&self, call: u32, file: CacheFile, names: &[u8], may_take_long: bool) -> Result<()> {
        let (whole, names) = (file.whole(), names.as_chunks().0.to_vec());
        self.watched()?.service.submit(if may_take_long { Lane::Long } else { Lane::Read }, call, move |directory| {
            Ok(match directory.open_whole(&whole, &names)? {
                Opening::Open(file) => Answer::File(file),
                Opening::Incomplete => Answer::Failed,
                Opening::Unverified if names.len() > 1 && !may_take_long => Answer::Number(NEEDS_MORE),
                Opening::Unverified => directory.verify_whole(&whole, &names)?.map_or(Answer::Failed, Answer::File),
            })
        });
        Ok(())
    }

    /// Even close(2) waits for a FUSE server that hangs, so a thread does it.
    #[napi(catch_unwind)]
    pub fn close_file(&self, fd: i32) {
        if !self.files.borrow_mut().remove(&fd) {
            return;
        }
        // SAFETY: `take_answers` has given up this descriptor, and the set returns it once.
        let file = unsafe { File::from_raw_fd(fd) };
        match self.watched().ok().filter(|watched| watched.watch.is_watching()) {
            Some(watched) => watched.service.submit(Lane::Write, 0, move |_| {
                drop(file);
                Ok(flag(true))
            }),
            None => drop(std::thread::Builder::new().spawn(move || drop(file))),
        }
    }

    #[napi(catch_unwind)]
    pub fn take_answers(&self) -> Result<Vec<i32>> {
        let number = |answer| match answer {
            Answer::Failed => FAILED,
            Answer::Number(number) => number,
            Answer::Texts(texts) => {
                self.texts.replace(texts);
                1
            }
            Answer::File(file) => {
                self.files.borrow_mut().insert(file.as_raw_fd());
                file.into_raw_fd()
            }
        };
        Ok(self.watched()?.service.take_answers().into_iter().flat_map(|(call, answer)| [call as i32, number(answer)]).collect())
    }

    #[napi(catch_unwind)]
    pub fn figures(&self) -> Result<CacheFigures> {
        let service = &self.watched()?.service;
        let shared = &service.shared;
        Ok(CacheFigures {
            used_bytes: shared.used_bytes.load(Relaxed),
            pinned_bytes: shared.pinned_bytes.load(Relaxed),
            free_bytes: shared.free_bytes.load(Relaxed),
            stored_bytes: shared.stored_bytes.load(Relaxed),
            eviction_count: shared.eviction_count.load(Relaxed),
            damaged_count: shared.damaged_count.load(Relaxed),
            trouble: service.trouble().unwrap_or_default(),
        })
    }

    #[napi(catch_unwind)]
    pub fn step_count(&self) -> Result<i64> {
        Ok(self.watched()?.service.shared.step_count.load(Relaxed))
    }

    #[napi(catch_unwind)]
    pub fn hold_loop(&self, holds: bool) -> Result<()> {
        self.watched().map(|watched| watched.watch.hold_loop(holds))
    }

    #[napi(catch_unwind)]
    pub fn close(&self) -> bool {
        let has_ended = |watched: &mut Rc<WatchedService>| {
            watched.close();
            watched.service.has_ended()
        };
        let mut watched = self.watched.borrow_mut();
        watched.take_if(has_ended);
        watched.is_none()
    }

    fn watched(&self) -> Result<Rc<WatchedService>> {
        self.watched.borrow().clone().ok_or_else(|| Error::from_reason("the cache is closed"))
    }

    fn lend(&self, start: u32, end: u32) -> Result<Loan> {
        if start > end || end as usize > self.memory.size_bytes {
            return Err(Error::from_reason("a buffer lies outside the memory of the cache"));
        }
        Ok(Loan(Arc::clone(&self.memory), start as usize..end as usize))
    }
}
