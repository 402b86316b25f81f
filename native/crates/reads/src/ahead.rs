//! READs whose bytes the event loop reads ahead. It lends each stretch of a file when it begins to
//! fetch it, and fills the loan when the verified bytes have come.
//!
//! Invariant: a loan ends when it is withdrawn and no READ needs it any more.

use crate::answer::Answer;
use crate::reads::{Permit, Reads};
use crate::request::Request;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

pub type Part = Box<dyn AsRef<[u8]> + Send + Sync>;

/// Numbers that wait for the event loop. Further READs go there too.
const PROGRESS_MAX: usize = 3 << 14;

pub(crate) struct Loan {
    /// In the file.
    range: Range<u64>,
    /// None: the bytes did not come.
    parts: OnceLock<Option<Vec<Part>>>,
    /// It is dropped last.
    _receipt: Box<dyn Send + Sync>,
}

impl Loan {
    pub fn parts_in(&self, wanted: &Range<u64>) -> impl Iterator<Item = &[u8]> {
        let mut at = self.range.start;
        self.parts.get().into_iter().flatten().flatten().filter_map(move |part| {
            let bytes = (**part).as_ref();
            let begin = at;
            at += bytes.len() as u64;
            let (from, to) = (wanted.start.max(begin), wanted.end.min(at));
            (from < to).then(|| &bytes[(from - begin) as usize..(to - begin) as usize])
        })
    }
}

/// What the tables know of a READ that was taken.
#[derive(Clone, Copy)]
struct Taken {
    request: Request,
    version: u64,
    began_ms: f64,
}

#[derive(Default)]
pub(crate) struct Ahead {
    /// By version, and offset in the file.
    loans: BTreeMap<(u64, u64), Arc<Loan>>,
    /// READs that wait for the bytes of their loans.
    waiting: Vec<(Taken, Vec<Arc<Loan>>)>,
    answering: Vec<(Taken, Arc<Answer>)>,
}

impl Ahead {
    pub fn is_busy(&self) -> bool {
        !self.waiting.is_empty() || !self.answering.is_empty()
    }

    fn loans_of(&self, version: u64, range: &Range<u64>) -> Option<Vec<Arc<Loan>>> {
        let (mut loans, mut at) = (Vec::new(), range.start);
        while at < range.end {
            let (_, loan) = self.loans.range((version, 0)..=(version, at)).next_back()?;
            // The parts of a later loan must begin where this one ends.
            if loan.range.end <= at || (at != range.start && at != loan.range.start) || matches!(loan.parts.get(), Some(None)) {
                return None;
            }
            at = loan.range.end;
            loans.push(Arc::clone(loan));
        }
        Some(loans)
    }
}

impl Permit {
    fn allows(&self, request: &Request, now_ms: f64) -> bool {
        let is_its_kind = request.is_direct() || (self.fills_pages && request.node() == self.ino);
        is_its_kind && request.range().end <= self.size && now_ms <= self.until_ms
    }
}

impl Reads {
    /// `receipt` is dropped when the loan has ended, by any thread.
    pub fn lend(&mut self, version: u64, range: Range<u64>, receipt: Box<dyn Send + Sync>) {
        self.ahead.loans.insert((version, range.start), Arc::new(Loan { range, parts: OnceLock::new(), _receipt: receipt }));
    }

    /// Parts of another length than the loan count as bytes that did not come.
    pub fn fill(&mut self, version: u64, begin: u64, parts: Vec<Part>) {
        let Some(loan) = self.ahead.loans.get(&(version, begin)) else { return };
        let length: u64 = parts.iter().map(|part| (**part).as_ref().len() as u64).sum();
        loan.parts.get_or_init(|| (begin + length == loan.range.end).then_some(parts));
    }

    /// No further READ uses the loan.
    pub fn withdraw(&mut self, version: u64, begin: u64) {
        if let Some(loan) = self.ahead.loans.remove(&(version, begin)) {
            loan.parts.get_or_init(|| None);
        }
    }

    pub(crate) fn begin_ahead(&mut self, request: Request, now_ms: f64, margin_ms: f64) -> Option<()> {
        let (permit, _) = self.permits.get(&request.handle())?;
        let (version, range) = (permit.version, request.range());
        if range.is_empty() || !permit.allows(&request, now_ms + margin_ms) || self.progress.len() >= PROGRESS_MAX {
            return None;
        }
        let loans = self.ahead.loans_of(version, &range)?;
        self.is_progress_due |= loans[0].range.end <= range.end;
        match self.progress.last_chunk_mut() {
            Some([last_version, offset, length])
                if *last_version == version as f64 && *length > 0.0 && *offset + *length == range.start as f64 =>
            {
                *length += request.length() as f64;
            }
            _ => self.progress.extend([version as f64, range.start as f64, request.length() as f64]),
        }
        self.ahead.waiting.push((Taken { request, version, began_ms: now_ms }, loans));
        Some(())
    }

    /// The replies whose bytes have come. The caller has each of them written.
    pub fn take_due(&mut self, now_ms: impl Fn() -> f64) -> Vec<Arc<Answer>> {
        let ready: Vec<_> = self.ahead.waiting.extract_if(.., |(_, loans)| loans.iter().all(|loan| loan.parts.get().is_some())).collect();
        let mut due = Vec::new();
        for (taken, loans) in ready {
            let has_bytes = loans.iter().all(|loan| matches!(loan.parts.get(), Some(Some(_))));
            match self.permit_of(&taken, now_ms()).filter(|_| has_bytes) {
                Some(permit) => {
                    let answer = Arc::new(Answer::new(taken.request, loans, permit.until_ms));
                    self.ahead.answering.push((taken, Arc::clone(&answer)));
                    due.push(answer);
                }
                None => self.give_back(taken),
            }
        }
        due
    }

    /// Counts the replies that were written, and gives `on_written` the head of each. The other
    /// READs that have ended go back to the event loop.
    pub fn reap(&mut self, mut on_written: impl FnMut(&[u8])) {
        for (taken, answer) in std::mem::take(&mut self.ahead.answering) {
            let Taken { request, began_ms, .. } = taken;
            match answer.outcome() {
                None => self.ahead.answering.push((taken, answer)),
                Some(None) => self.give_back(taken),
                Some(Some(at_ms)) => {
                    on_written(&request.reply_head());
                    self.answered.extend([request.handle() as f64, request.length() as f64, at_ms - began_ms]);
                }
            }
        }
    }

    /// Returns when no thread writes such a reply any more. A waiting READ goes back at once,
    /// because the kernel cannot forget its file while it holds pages.
    pub(crate) fn recall_ahead(&mut self, is_meant: impl Fn(&Request) -> bool) {
        self.ahead.answering.iter().filter(|(_, answer)| is_meant(&answer.request)).for_each(|(_, answer)| answer.recall());
        self.abandon_waiting(is_meant);
    }

    /// Waiting READs go back to the event loop.
    pub(crate) fn abandon_waiting(&mut self, is_meant: impl Fn(&Request) -> bool) {
        for (taken, _) in self.ahead.waiting.extract_if(.., |(taken, _)| is_meant(&taken.request)).collect::<Vec<_>>() {
            self.give_back(taken);
        }
    }

    fn permit_of(&self, Taken { request, version, .. }: &Taken, now_ms: f64) -> Option<&Permit> {
        let (permit, _) = self.permits.get(&request.handle())?;
        (permit.version == *version && permit.allows(request, now_ms)).then_some(permit)
    }

    fn give_back(&mut self, Taken { request, version, .. }: Taken) {
        self.progress.extend([version as f64, request.range().start as f64, -(request.length() as f64)]);
        self.returned.push_back(request.0.to_vec());
    }
}
