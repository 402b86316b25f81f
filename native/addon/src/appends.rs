//! Binding of cfs-appends. It joins Raft streams, a loan and a ring, all on the thread of the loop.
//!
//! Invariant: JavaScript never runs while the state is borrowed.

// The registration that uses everything here is left out of test builds.
#![cfg_attr(test, allow(dead_code))]

use crate::sectors::SectorBinding;
use crate::uv;
use crate::watch::{Watch, Watched};
use crate::wire::{Tap, WatchedSession, WireBinding};
use cfs_appends::{Borders, Encrypt, FileCopy, Follower, JournalEnd, Loan, Writes};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::io::IoSlice;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Instant;

/// What stands for the slot of a write that has ended.
const WRITTEN: i32 = -1;
const FAILED: i32 = -2;

struct Link {
    session: Weak<WatchedSession>,
    stream: i32,
    /// 0 while its messages do not count.
    peer: u64,
    borders: Borders,
    /// Replies. No further append is taken while some wait, which bounds them.
    unsent: Vec<u8>,
}

impl Link {
    fn send(&mut self) {
        if let Some(session) = self.session.upgrade().filter(|_| !self.unsent.is_empty()) {
            let count = session.with(|session| session.write(self.stream, &mut [IoSlice::new(&self.unsent)]));
            self.unsent.drain(..count);
        }
    }
}

struct State {
    writes: Writes,
    links: BTreeMap<u32, Link>,
    loan: Option<Loan>,
    copies: Vec<FileCopy>,
    /// The slot of each copy for the frame in flight.
    slots: Vec<i32>,
    submitted: Instant,
    write_ms: Vec<f64>,
}

impl State {
    /// A ring that fails ends the process: nobody would know which writes are still to come.
    fn write_on(&mut self) {
        let Some((offset, frame)) = self.loan.as_mut().and_then(Loan::next_frame) else { return };
        self.submitted = Instant::now();
        let slots = self.writes.start(&self.copies, offset, frame).expect("a write of the journal begins");
        self.slots = slots.into_iter().map(u32::cast_signed).collect();
    }

    /// Returns the ends that JavaScript must hear of: those of earlier loans, and failures.
    fn reap(&mut self) -> Vec<[i32; 2]> {
        let mut news = Vec::new();
        for (slot, is_written) in self.writes.reap().expect("the ring of the journal reports") {
            match self.slots.iter_mut().find(|own| **own == slot.cast_signed()) {
                Some(own) if is_written => *own = WRITTEN,
                Some(own) => {
                    *own = FAILED;
                    news.push([FAILED, 0]);
                }
                None => news.push([slot.cast_signed(), is_written.into()]),
            }
        }
        news
    }

    fn answer(&mut self) {
        let is_durable = !self.slots.is_empty() && self.slots.iter().all(|&slot| slot == WRITTEN);
        let Some(loan) = self.loan.as_mut().filter(|_| is_durable) else { return };
        self.slots.clear();
        self.write_ms.push(self.submitted.elapsed().as_secs_f64() * 1000.0);
        for taken in loan.durable() {
            if let Some(link) = self.links.get_mut(&taken.link).filter(|link| link.peer == taken.peer) {
                link.unsent.extend(taken.reply);
            }
        }
        self.links.values_mut().for_each(Link::send);
        self.write_on();
    }
}

pub struct Appends {
    watch: Watch,
    /// No loan begins meanwhile, because it could use a slot whose end JavaScript has yet to hear.
    is_reporting: Cell<bool>,
    /// None once closed.
    state: RefCell<Option<State>>,
}

impl Appends {
    fn with<T>(&self, work: impl FnOnce(&mut State) -> T) -> Option<T> {
        self.state.borrow_mut().as_mut().map(work)
    }

    /// `bytes` follow what has gone to a target. Returns how many are left at their start.
    pub fn came(&self, number: u32, target_bytes: usize, bytes: &mut [u8]) -> usize {
        let left = self.with(|state| {
            let Link { borders, peer, unsent, .. } = state.links.get_mut(&number)?;
            // The target can end a message that JavaScript has not seen yet.
            let mut loan = state.loan.as_mut().filter(|_| target_bytes == 0 && unsent.is_empty());
            borders.skip(target_bytes);
            let left = borders.sift(bytes, |message| loan.as_mut().is_some_and(|loan| loan.take(number, *peer, message)));
            state.write_on();
            Some(left)
        });
        left.flatten().unwrap_or(bytes.len())
    }

    pub fn send(&self, number: u32) {
        self.with(|state| state.links.get_mut(&number).map(Link::send));
    }
}

impl Watched for Appends {
    fn watch(&self) -> &Watch {
        &self.watch
    }

    fn ready(&self, _: c_int) {
        self.is_reporting.set(true);
        for news in self.with(State::reap).unwrap_or_default() {
            if !self.watch.call(news) {
                return self.close();
            }
        }
        self.is_reporting.set(false);
        self.with(State::answer);
    }

    fn close(&self) {
        if self.watch.close() {
            // To drop a ring is to wait for it, and a drive can hang.
            std::mem::forget(self.state.borrow_mut().take().filter(|state| !state.writes.is_idle()));
        }
    }
}

#[napi(object)]
pub struct LentEnd {
    pub file_id: u32,
    pub is_blank: bool,
    pub offset_bytes: u32,
    pub room_bytes: u32,
    pub last_index: i64,
    pub begin_index: i64,
}

#[napi(object)]
pub struct LentGroup {
    pub group: i64,
    pub replica: i64,
    pub leader: i64,
    pub peer: i64,
    pub term: i64,
    pub last_index: i64,
}

#[napi(object)]
pub struct LoanNews {
    pub durable_bytes: u32,
    pub written_bytes: u32,
    pub last_index: i64,
    pub write_ms: Vec<f64>,
    pub slots: Vec<i32>,
    pub heard: Vec<(i64, i64)>,
    pub unanswered: Vec<(i64, Buffer)>,
}

/// native/src/appends.ts explains the methods.
#[napi]
pub struct AppendsBinding(Rc<Appends>);

#[napi]
impl AppendsBinding {
    #[napi(constructor)]
    pub fn new(env: Env, on_ended: Function<'_, (), ()>) -> Result<Self> {
        let writes = Writes::open()?;
        let watch = Watch::new(env.raw(), writes.poll_fd(), on_ended.raw())?;
        let (links, copies, slots, write_ms) = Default::default();
        let state = State { writes, links, loan: None, copies, slots, submitted: Instant::now(), write_ms };
        let appends = Rc::new(Appends { watch, is_reporting: Cell::new(false), state: RefCell::new(Some(state)) });
        Watch::adopt(Rc::<Appends>::clone(&appends))?;
        appends.watch.start(uv::READABLE);
        Ok(Self(appends))
    }

    #[napi]
    pub fn open_link(&self, link: u32, wire: &WireBinding, stream: i32) {
        let session = wire.tap(Tap::Appends(Rc::clone(&self.0)), link, stream);
        self.0.with(|state| state.links.insert(link, Link { session, stream, peer: 0, borders: Borders::default(), unsent: Vec::new() }));
    }

    #[napi]
    pub fn trust(&self, link: u32, peer: i64) {
        self.0.with(|state| state.links.get_mut(&link).map(|link| link.peer = peer as u64));
    }

    #[napi]
    pub fn close_link(&self, link: u32) {
        self.0.with(|state| state.links.remove(&link));
    }

    #[napi]
    pub fn add_copy(&self, fd: i32, cipher: Option<&SectorBinding>) {
        let xts = cipher.map(|cipher| Arc::clone(&cipher.xts));
        // All journal files have the number 0.
        let encrypt = xts.map(|xts| -> Encrypt { Box::new(move |bytes, offset| xts.encrypt(bytes, 0, offset).is_ok()) });
        self.0.with(|state| state.copies.push(FileCopy { fd, encrypt }));
    }

    #[napi]
    pub fn has_room(&self, copy_count: u32) -> bool {
        !self.0.is_reporting.get()
            && self.0.with(|state| state.loan.is_none() && state.writes.has_room(copy_count as usize)).unwrap_or(false)
    }

    #[napi]
    pub fn begin(&self, end: LentEnd, nonce: &[u8], groups: Vec<LentGroup>) -> Result<()> {
        let end = JournalEnd {
            file_id: end.file_id,
            nonce: nonce.try_into().map_err(|_| Error::from_reason("a nonce has 8 bytes"))?,
            is_blank: end.is_blank,
            offset: end.offset_bytes as usize,
            room: end.room_bytes as usize,
            last_index: end.last_index as u64,
            begin_index: end.begin_index as u64,
        };
        let followers = groups.into_iter().map(|LentGroup { group, replica, leader, peer, term, last_index }| {
            let [group, replica, leader, peer, term, last_index] = [group, replica, leader, peer, term, last_index].map(i64::cast_unsigned);
            Follower { group, replica, leader, peer, term, last_index, commit: 0, gate: 0 }
        });
        self.0.with(|state| state.loan = Some(Loan::new(end, followers.collect())));
        Ok(())
    }

    #[napi]
    pub fn end(&self, env: Env, target: Unknown<'_>) -> Result<LoanNews> {
        let (address, length) = crate::views::writable_bytes(env.raw(), target.raw())?;
        let news = self.0.with(|state| {
            let loan = state.loan.take().filter(|loan| loan.written.len() <= length)?;
            // SAFETY: the target is an argument of this call, and is long enough.
            unsafe { address.copy_from_nonoverlapping(loan.written.as_ptr(), loan.written.len()) };
            state.copies.clear();
            Some(LoanNews {
                durable_bytes: loan.durable_bytes as u32,
                written_bytes: loan.written.len() as u32,
                last_index: loan.written_index as i64,
                write_ms: std::mem::take(&mut state.write_ms),
                slots: std::mem::take(&mut state.slots),
                heard: loan.followers.iter().map(|follower| (follower.commit as i64, follower.gate as i64)).collect(),
                unanswered: loan.unanswered.into_iter().map(|taken| (taken.peer as i64, taken.batch.into())).collect(),
            })
        });
        news.flatten().ok_or_else(|| Error::from_reason("there is no loan that fits the target"))
    }

    #[napi]
    pub fn close(&self) {
        Watched::close(&*self.0);
    }
}
