//! Lanes: descriptors of block devices whose reads and writes take a better way than others.
//!
//! One table for the whole process maps a descriptor to its lane. A request looks there once, and
//! holds the lane until it is reported. Other descriptors cost one load, and no lock.
//!
//! Invariants: a lane only ever gives up a way, and plain direct I/O is always left. Its claims
//! (claims.rs) end when it was forgotten and its last request has ended.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};

use crate::claims::{Claim, Claims};
use crate::flight::{Flight, Operation};
use crate::namespace::Namespace;

static TABLE: RwLock<BTreeMap<RawFd, Arc<Lane>>> = RwLock::new(BTreeMap::new());
/// How many descriptors of the table have each remainder.
static COUNTS: [AtomicU32; 4096] = [const { AtomicU32::new(0) }; 4096];

fn count_of(fd: RawFd) -> &'static AtomicU32 {
    &COUNTS[fd.cast_unsigned() as usize % COUNTS.len()]
}

/// For people: why a lane does not use something. None if it does.
#[derive(Debug, PartialEq, Eq)]
pub struct LaneProblems {
    /// NVMe commands instead of the block layer.
    pub passthrough: Option<String>,
    /// A place on the flash for each stream.
    pub streams: Option<String>,
}

/// The present problems of a lane. None if the descriptor is no lane.
#[must_use]
pub fn lane_problems(fd: RawFd) -> Option<LaneProblems> {
    Lane::of(fd).map(|lane| lane.problems())
}

/// Makes the descriptor an ordinary one again. Requests in flight go on.
pub fn forget_lane(fd: RawFd) {
    let lane = TABLE.write().unwrap_or_else(PoisonError::into_inner).remove(&fd);
    if lane.is_some() {
        count_of(fd).fetch_sub(1, Ordering::Relaxed);
    }
}

/// See the module.
#[derive(Debug)]
pub struct Lane {
    namespace: Option<Namespace>,
    passthrough_problem: OnceLock<String>,
    write_stream: u8,
    write_stream_problem: OnceLock<String>,
    claims: Mutex<Vec<Claim>>,
}

impl Lane {
    /// Each way, or why the lane does not have it.
    pub fn new(namespace: Result<Namespace, String>, write_stream: Result<u8, String>) -> Arc<Self> {
        let problem = |text: Option<&String>| text.cloned().map_or_else(OnceLock::new, OnceLock::from);
        Arc::new(Self {
            passthrough_problem: problem(namespace.as_ref().err()),
            write_stream_problem: problem(write_stream.as_ref().err()),
            namespace: namespace.ok(),
            write_stream: write_stream.unwrap_or(0),
            claims: Mutex::default(),
        })
    }

    pub fn enter(self: Arc<Self>, fd: RawFd) {
        let before = TABLE.write().unwrap_or_else(PoisonError::into_inner).insert(fd, self);
        if before.is_none() {
            count_of(fd).fetch_add(1, Ordering::Relaxed);
        }
    }

    /// A thread learns of a descriptor only after `enter`, so the count needs no order of its own.
    pub fn of(fd: RawFd) -> Option<Arc<Self>> {
        if count_of(fd).load(Ordering::Relaxed) == 0 {
            return None;
        }
        TABLE.read().unwrap_or_else(PoisonError::into_inner).get(&fd).cloned()
    }

    /// None without passthrough.
    pub fn namespace(&self) -> Option<&Namespace> {
        self.namespace.as_ref().filter(|_| self.passthrough_problem.get().is_none())
    }

    /// None: the request goes to the block descriptor. A write also does if only that has streams.
    pub fn namespace_for(&self, flight: &Flight) -> Option<&Namespace> {
        let namespace = self.namespace()?;
        let would_lose_stream = flight.operation == Operation::Write && namespace.placement.is_err() && self.write_stream() != 0;
        (!would_lose_stream && namespace.takes(flight)).then_some(namespace)
    }

    /// For writes to the block descriptor. 0 is none.
    pub fn write_stream(&self) -> u8 {
        if self.write_stream_problem.get().is_none() { self.write_stream } else { 0 }
    }

    pub fn give_up_passthrough(&self, why: impl FnOnce() -> String) {
        self.passthrough_problem.get_or_init(why);
    }

    pub fn give_up_write_stream(&self) {
        self.write_stream_problem.get_or_init(|| "the kernel refuses writes that name a stream".to_owned());
    }

    /// Makes sure that the ring of `table` holds the block descriptor.
    pub fn claim(&self, table: &Arc<Claims>, fd: RawFd) -> io::Result<()> {
        let mut claims = self.claims.lock().unwrap_or_else(PoisonError::into_inner);
        if !claims.iter().any(|claim| claim.is_in(table)) {
            claims.retain(Claim::has_ring);
            claims.push(table.add(fd)?);
        }
        Ok(())
    }

    pub fn problems(&self) -> LaneProblems {
        let streams = match (self.write_stream_problem.get(), self.namespace()) {
            (None, _) => None,
            (_, Some(namespace)) => namespace.placement.as_ref().err(),
            (problem, None) => problem,
        };
        LaneProblems { passthrough: self.passthrough_problem.get().cloned(), streams: streams.cloned() }
    }
}

#[cfg(test)]
mod tests;
