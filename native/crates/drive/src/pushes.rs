//! Pushed fragments, from their first byte until the event loop releases them.
//!
//! A fragment waits for the order with its name, and an order for its fragment. Then the thread
//! that has received it checks and signs it, and the event loop judges the result
//! (fragment-inbox.ts).
//! Invariants: only a fragment that has passed can be written, and only once. Whole fragments stay
//! within the budget, but for one of each link: a link waits before it begins the next one.

use crate::buffers::{Buffer, Buffers};
use crate::lock;
use crate::mailbox::Mailbox;
use crate::reports::Reports;
use cfs_store::{BLOCK_BYTES, BLOCKS_MAX, CRCS_OFFSET, FragmentHeader, HEADER_BYTES, verified_signature};
use cfs_wire::{Catcher, Verdict};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

/// As in blocks-format.ts.
const NAME_BYTES_MAX: usize = 64;
/// Each fragment takes at least so much of the budget, which bounds their number.
const COST_BYTES_MIN: usize = 16 << 10;
/// Reads wait for the checks of so many bytes, which take about a millisecond.
const CHECK_BYTES_MAX: usize = 4 << 20;

/// The head of the frame of a push.
type Name = Vec<u8>;

/// What whole fragments hold of the budget, and the links that wait for it.
#[derive(Default)]
struct Held {
    bytes: usize,
    paused: BTreeMap<u32, Arc<Mailbox>>,
}

impl Held {
    fn wake(&mut self) {
        for (link, mailbox) in std::mem::take(&mut self.paused) {
            mailbox.post(|letters| letters.touched.push(link));
        }
    }
}

struct Share(usize, Arc<Mutex<Held>>);

impl Drop for Share {
    fn drop(&mut self) {
        let mut held = lock(&self.1);
        held.bytes -= self.0;
        held.wake();
    }
}

struct Fragment {
    /// None once a write has taken it. A drive that hangs keeps that memory, but not the share.
    buffer: Option<Buffer>,
    _share: Share,
    /// Of the thread that has received it.
    home: Arc<Mailbox>,
    /// The number of the look at unordered fragments that follows its arrival.
    look: u64,
    has_passed: bool,
}

struct Order {
    number: u32,
    seed: Vec<u8>,
}

/// A fragment that has its order.
pub struct Check(Fragment, Order);

#[derive(Default)]
struct State {
    unordered: BTreeMap<Name, Fragment>,
    orders: BTreeMap<Name, Order>,
    /// By the number of the order.
    checked: BTreeMap<u32, Fragment>,
    look: u64,
}

pub struct Pushes {
    /// It is locked before `held`, and that before a mailbox.
    state: Mutex<State>,
    held: Arc<Mutex<Held>>,
    budget_bytes: usize,
}

impl Pushes {
    pub fn new(budget_bytes: usize) -> Self {
        Self { state: Mutex::default(), held: Arc::default(), budget_bytes }
    }

    /// The news will name the number, unless the fragment never comes. `release` must follow.
    pub fn order(&self, name: &[u8], number: u32, seed: &[u8]) {
        let (mut state, order) = (lock(&self.state), Order { number, seed: seed.to_vec() });
        if let Some(fragment) = state.unordered.remove(name) {
            return begin_check(fragment, order);
        }
        state.orders.insert(name.to_vec(), order);
        lock(&self.held).wake();
    }

    /// Withdraws the order, and forgets its fragment. One that is being checked needs another call.
    pub fn release(&self, name: &[u8], number: u32) {
        let mut state = lock(&self.state);
        if state.orders.get(name).is_some_and(|order| order.number == number) {
            state.orders.remove(name);
        }
        state.checked.remove(&number);
    }

    /// For a fragment that has not passed: the event loop finds out why.
    pub fn copy(&self, number: u32) -> Option<Vec<u8>> {
        Some(lock(&self.state).checked.get(&number)?.buffer.as_ref()?.bytes().to_vec())
    }

    /// With the mailbox of a thread that has received one of them.
    pub(crate) fn take_passed(&self, numbers: &[u32]) -> Option<(Vec<Buffer>, Arc<Mailbox>)> {
        let mut state = lock(&self.state);
        let home = Arc::clone(&state.checked.get(numbers.first()?)?.home);
        let buffers = numbers.iter().map(|number| state.checked.get_mut(number).filter(|fragment| fragment.has_passed)?.buffer.take());
        Some((buffers.collect::<Option<_>>()?, home))
    }

    /// Takes the first checks. Small fragments are reported together, so that they share a write.
    pub(crate) fn check(&self, checks: &mut VecDeque<Check>, reports: &Reports) {
        let (mut checked, mut checked_bytes) = (Vec::new(), 0);
        while checked_bytes < CHECK_BYTES_MAX
            && let Some(Check(mut fragment, Order { number, seed })) = checks.pop_front()
        {
            let bytes = fragment.buffer.as_ref().map_or(&[][..], Buffer::bytes);
            let proof = proof_of(bytes, &seed);
            checked_bytes += bytes.len();
            fragment.has_passed = proof.is_some();
            lock(&self.state).checked.insert(number, fragment);
            checked.push((number, proof.unwrap_or_default()));
        }
        reports.tell(|news| news.checked.append(&mut checked));
    }

    /// Tells the event loop of fragments that have waited since the last look but one. Its clock
    /// decides when they expire, because that allows for pauses and for a busy machine.
    pub(crate) fn look(&self, reports: &Reports) {
        let mut state = lock(&self.state);
        let old = state.unordered.values().map(|fragment| fragment.look).find(|look| look + 1 == state.look);
        state.look += 1;
        if let Some(look) = old {
            reports.tell(|news| news.unordered = Some(look));
        }
    }

    /// Forgets the fragments of this look and of earlier ones that still have no order.
    pub fn expire(&self, look: u64) {
        lock(&self.state).unordered.retain(|_, fragment| fragment.look > look);
    }

    /// Nothing of it keeps a mailbox or a buffer afterwards.
    pub(crate) fn clear(&self) {
        *lock(&self.state) = State::default();
        lock(&self.held).paused.clear();
    }

    /// Fragments without an order get half of the budget, so they cannot keep the others out.
    fn has_room(&self, name: &[u8], link: u32, home: &Arc<Mailbox>) -> bool {
        let state = lock(&self.state);
        let mut held = lock(&self.held);
        let has_room = held.bytes < if state.orders.contains_key(name) { self.budget_bytes } else { self.budget_bytes / 2 };
        if !has_room {
            held.paused.insert(link, Arc::clone(home));
        }
        has_room
    }

    fn arrive(&self, name: Name, buffer: Buffer, home: &Arc<Mailbox>) {
        let (mut state, cost_bytes) = (lock(&self.state), buffer.length.max(COST_BYTES_MIN));
        lock(&self.held).bytes += cost_bytes;
        let _share = Share(cost_bytes, Arc::clone(&self.held));
        let fragment = Fragment { buffer: Some(buffer), _share, home: Arc::clone(home), look: state.look, has_passed: false };
        match state.orders.remove(&name) {
            Some(order) => begin_check(fragment, order),
            None => _ = state.unordered.entry(name).or_insert(fragment),
        }
    }
}

fn begin_check(fragment: Fragment, order: Order) {
    Arc::clone(&fragment.home).post(|letters| letters.checks.push(Check(fragment, order)));
}

/// The header page, the signature, and the bytes of the chunk table that lie in this fragment.
/// None unless the header is whole and describes exactly this payload.
pub fn proof_of(fragment: &[u8], seed: &[u8]) -> Option<Vec<u8>> {
    let (page, payload) = fragment.split_at_checked(HEADER_BYTES)?;
    let header = FragmentHeader::decode(page).ok().filter(|header| header.fragment_bytes as usize == payload.len())?;
    let signature = verified_signature(payload, &page[CRCS_OFFSET..], seed)?;
    let inside = |at: u32| (at as usize).saturating_sub(usize::from(header.index) * payload.len()).min(payload.len());
    let table_part = &payload[inside(header.segment_bytes - header.table_bytes)..inside(header.segment_bytes)];
    Some([page, &signature, table_part].concat())
}

/// Receives the pushes of one link.
pub struct Intake {
    pub pushes: Arc<Pushes>,
    pub buffers: Arc<Buffers>,
    pub link: u32,
    pub home: Arc<Mailbox>,
    /// With the bytes that have come.
    pub coming: Option<(Name, Buffer, usize)>,
}

impl Catcher for Intake {
    fn offer(&mut self, head: &[u8], payload_bytes: usize) -> Verdict {
        let is_name = head.len() <= NAME_BYTES_MAX && head.first().is_some_and(|&count| usize::from(count) + 2 == head.len());
        if !is_name || !payload_bytes.is_multiple_of(BLOCK_BYTES) || !(2..=BLOCKS_MAX + 1).contains(&(payload_bytes / BLOCK_BYTES)) {
            return Verdict::Pass;
        }
        if !self.pushes.has_room(head, self.link, &self.home) {
            return Verdict::Wait;
        }
        self.coming = self.buffers.take(payload_bytes).map(|buffer| (head.to_vec(), buffer, 0));
        if self.coming.is_some() { Verdict::Catch } else { Verdict::Pass }
    }

    fn fill(&mut self, bytes: &[u8]) {
        let (_, buffer, filled) = self.coming.as_mut().expect("a payload follows its offer");
        buffer.bytes_mut()[*filled..][..bytes.len()].copy_from_slice(bytes);
        *filled += bytes.len();
        if let Some((name, buffer, _)) = self.coming.take_if(|(_, buffer, filled)| *filled == buffer.length) {
            self.pushes.arrive(name, buffer, &self.home);
        }
    }
}

#[cfg(test)]
#[path = "pushes_tests.rs"]
mod tests;
