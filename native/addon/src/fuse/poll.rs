//! One FUSE device watched by the event loop (watch.rs): batches of requests in, replies out.

use crate::planned::Planned;
use crate::uv;
use crate::views::bytes_of;
use crate::watch::{Watch, Watched};
use cfs_fuse::{Batch, Device, Follower, Locator, Notifier, Patience, REPLY_WORDS, Region, Reply, move_to_core};
use napi::{Error, Result, Status, sys};
use std::cell::{Cell, RefCell};
use std::ffi::c_int;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

const EBADF: c_int = 9;
/// Of `pid` in fuse_in_header. It is 0 for a thread in another process namespace.
const CALLER_OFFSET: usize = 32;

pub struct Poll {
    watch: Watch,
    pub planned: Rc<Planned>,
    events: Cell<c_int>,
    /// None once closed: dropping it closes an owned descriptor.
    device: RefCell<Option<Device>>,
    region: Arc<Region>,
    patience: RefCell<Patience>,
    follower: RefCell<Follower>,
    locator: Locator,
    /// Replies of the batch that JavaScript has before it.
    answered: Cell<u32>,
    /// Scratch of `flush`: addresses and lengths of one reply's parts.
    parts: RefCell<Vec<(*const u8, usize)>>,
}

impl Poll {
    pub fn open(env: sys::napi_env, device: Device, on_batch: sys::napi_value) -> Result<Rc<Self>> {
        let watch = Watch::new(env, device.raw_fd(), on_batch)?;
        let poll = Rc::new_cyclic(|poll| Self {
            watch,
            planned: Rc::new(Planned::new(poll.clone())),
            events: Cell::new(uv::READABLE),
            region: Arc::clone(device.region()),
            device: RefCell::new(Some(device)),
            patience: RefCell::new(Patience::new(std::thread::available_parallelism().map_or(1, usize::from))),
            follower: RefCell::new(Follower::new(Instant::now())),
            locator: Locator::start(),
            answered: Cell::new(0),
            parts: RefCell::new(Vec::new()),
        });
        let owner: Rc<dyn Watched> = Rc::<Self>::clone(&poll);
        Watch::adopt(owner)?;
        Ok(poll)
    }

    pub fn region(&self) -> &Arc<Region> {
        &self.region
    }

    pub fn start(&self) -> bool {
        self.watch.is_watching() || self.watch.start(self.events.get())
    }

    /// A FUSE device is always writable. So the loop comes here while requests wait in `planned`.
    pub fn watch_returned(&self) {
        let events = uv::READABLE | if self.planned.reads.borrow().returned.is_empty() { 0 } else { uv::WRITABLE };
        if self.events.replace(events) != events && self.watch.is_watching() {
            self.watch.start(events);
        }
    }

    pub fn reply(&self, head: &[u8], data: &[u8]) -> bool {
        self.device.borrow().as_ref().is_some_and(|device| device.write_data(head, data).is_ok())
    }

    pub fn was_answered(&self, head: &[u8]) {
        self.device.borrow().as_ref().inspect(|device| device.was_answered(head));
    }

    /// The requests for JavaScript. Those that `planned` has given back come first.
    fn next_batch(&self, device: &Device) -> Batch {
        let planned = &self.planned;
        planned.reads.borrow_mut().reap(|head| device.was_answered(head));
        let batch = if planned.reads.borrow().returned.is_empty() {
            device.read_others(|request| planned.reads.borrow_mut().takes(request, || planned.now_ms()))
        } else {
            device.put_batch(&mut planned.reads.borrow_mut().returned)
        };
        planned.send();
        planned.answer();
        self.watch_returned();
        batch
    }

    pub fn pause(&self) {
        self.watch.pause();
    }

    /// What writes notifications on another thread; EBADF once closed.
    pub fn notifier(&self) -> std::result::Result<Notifier, c_int> {
        match self.device.borrow().as_ref() {
            Some(device) => device.notifier().map_err(|error| error.errno),
            None => Err(EBADF),
        }
    }

    pub fn flush(&self, env: sys::napi_env, count: u32, array: sys::napi_value) -> Result<u32> {
        self.answered.set(self.answered.get() + count);
        let layout = self.region.layout;
        if count as usize > layout.reply_count {
            return Err(Error::new(Status::InvalidArg, format!("{count} replies do not fit {} descriptors", layout.reply_count)));
        }
        let mut device = self.device.borrow_mut();
        let mut parts = self.parts.borrow_mut();
        let mut part_next = 0;
        let mut failures = 0;
        for index in 0..count as usize {
            let at = layout.descriptors_offset + index * 4 * REPLY_WORDS;
            let word = |number: usize| self.region.read_word(at + 4 * number).unwrap_or(0);
            parts.clear();
            for _ in 0..word(2) {
                parts.push(bytes_of(env, array, part_next)?);
                part_next += 1;
            }
            let reply = Reply { head_offset: word(0) as usize, head_length: word(1) as usize, parts: &parts };
            // SAFETY: each part is a live Uint8Array that the array, an argument of this call, keeps alive.
            let result = device.as_mut().map_or(Err(EBADF), |device| unsafe { device.write_reply(&reply) });
            let errno = result.err().unwrap_or(0);
            failures += u32::from(errno != 0);
            self.region.write_word(at + 12, errno as u32);
        }
        Ok(failures)
    }

    /// Reads and answers until nothing comes, the time is used up, or JavaScript paused or closed.
    fn serve(&self) {
        let until = self.patience.borrow().serve_until();
        let mut may_look = false;
        loop {
            let batch = self.read(may_look);
            if batch.errno != 0 {
                // Nothing will ever come again; watching on would spin.
                self.pause();
            }
            self.answered.set(0);
            if (batch.count != 0 || batch.errno != 0) && !self.watch.call([batch.count as i32, batch.errno]) {
                // The environment is ending and these requests will never be answered. Node may be waiting for a file system call of
                // its own on this very mount, so the connection must not outlive the answers.
                self.close();
                return;
            }
            if batch.count == 0 || batch.errno != 0 || !self.watch.is_watching() || Instant::now() > until {
                return;
            }
            // Who waits for an answer from elsewhere sends nothing meanwhile, and that answer comes through the event loop.
            may_look = self.answered.get() as usize >= batch.count;
        }
    }

    /// The requests that wait; with `may_look` also those that come within the device's patience.
    fn read(&self, may_look: bool) -> Batch {
        let nothing = Batch { count: 0, errno: 0, more: false };
        let device = self.device.borrow();
        let Some(device) = device.as_ref() else { return nothing };
        let first = self.next_batch(device);
        if may_look && first.count != 0 {
            self.follow(false, Instant::now());
        }
        if !may_look || first.count != 0 || first.errno != 0 {
            return first;
        }
        let mut is_far = false;
        let mut patience = self.patience.borrow_mut();
        let Some(until) = patience.look_until(Instant::now()) else { return nothing };
        loop {
            std::thread::yield_now();
            let batch = self.next_batch(device);
            let found = batch.count != 0 || batch.errno != 0;
            let now = Instant::now();
            if found || now > until {
                patience.looked(found, until, now);
                if batch.count != 0 {
                    self.follow(is_far, now);
                }
                return batch;
            }
            is_far = true;
        }
    }

    fn follow(&self, is_far: bool, now: Instant) {
        let caller = self.region.read_word(self.region.layout.request_offset(0) + CALLER_OFFSET).unwrap_or(0);
        if caller != 0 && self.follower.borrow_mut().saw(caller, is_far, now) {
            self.locator.ask(caller);
        }
        if let Some(core) = self.locator.answer() {
            move_to_core(core);
        }
    }
}

impl Watched for Poll {
    fn watch(&self) -> &Watch {
        &self.watch
    }

    fn ready(&self, _events: c_int) {
        self.serve();
    }

    fn close(&self) {
        if self.watch.close() {
            self.planned.close();
            drop(self.device.borrow_mut().take());
        }
    }
}
