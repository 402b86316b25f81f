//! The reply to one READ from bytes that were read ahead. A data thread may write it.
//!
//! Invariant: a reply is written at most once, before its permit ends, and not after `recall` has
//! returned. A recall waits for a thread that is writing.

use crate::ahead::Loan;
use crate::request::Request;
use std::io::IoSlice;
use std::sync::{Arc, Mutex, PoisonError};

enum State {
    /// They follow each other, and cover the READ.
    Due(Vec<Arc<Loan>>),
    Written {
        at_ms: f64,
    },
    Unanswered,
}

pub struct Answer {
    pub(crate) request: Request,
    until_ms: f64,
    state: Mutex<State>,
}

impl Answer {
    pub(crate) fn new(request: Request, loans: Vec<Arc<Loan>>, until_ms: f64) -> Self {
        Self { request, until_ms, state: Mutex::new(State::Due(loans)) }
    }

    pub fn length(&self) -> usize {
        self.request.length() as usize
    }

    /// `reply` writes to the kernel, and says whether that worked.
    pub fn write(&self, now_ms: impl Fn() -> f64, reply: impl FnOnce(&[IoSlice]) -> bool) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let State::Due(loans) = &*state else { return };
        let (head, range) = (self.request.reply_head(), self.request.range());
        let parts: Vec<_> = [&head[..]].into_iter().chain(loans.iter().flat_map(|loan| loan.parts_in(&range))).map(IoSlice::new).collect();
        let is_written = now_ms() <= self.until_ms && reply(&parts);
        *state = if is_written { State::Written { at_ms: now_ms() } } else { State::Unanswered };
    }

    pub(crate) fn recall(&self) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if matches!(*state, State::Due(_)) {
            *state = State::Unanswered;
        }
    }

    /// None while it is due. Then the time of the reply, if there was one.
    pub(crate) fn outcome(&self) -> Option<Option<f64>> {
        match *self.state.try_lock().ok()? {
            State::Due(_) => None,
            State::Written { at_ms } => Some(Some(at_ms)),
            State::Unanswered => Some(None),
        }
    }
}
