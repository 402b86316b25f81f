//! Carries the reads and writes of lanes as NVMe commands, for one `Ring` or `Reactor`.
//!
//! Commands need entries of twice the size. So they have a second ring, which the first command
//! opens. The first ring stays as it is, and threads without lanes never have a second one.
//!
//! Invariant: a request is reported when all its commands have ended. The result is its whole
//! length, or -EAGAIN if one has failed. The owner then repeats it through the block descriptor,
//! which retries what may pass, and turns the status of the device into an errno.

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::sync::Arc;

use io_uring::cqueue::Entry32;
use io_uring::squeue::Entry128;
use io_uring::{EnterFlags, IoUring};

use crate::claims::{CLAIMS_MAX, Claims};
use crate::flight::{Flight, Operation};
use crate::lane::Lane;
use crate::nvme;
use crate::view_pages::{PAGE_COUNT, ViewPages};

/// Commands of one request that are in flight at most.
const WINDOW: u32 = 16;
/// More entries wait in `queued`. More completions wait in the kernel.
const SUBMISSION_ENTRIES: u32 = 128;
const COMPLETION_ENTRIES: u32 = 1024;

/// The commands of one request. The vectors keep their capacity for the next one.
#[derive(Default)]
struct Split {
    lane: Option<Arc<Lane>>,
    views: Vec<libc::iovec>,
    entries: Vec<Entry128>,
    sent_count: usize,
    ended_count: usize,
    window: usize,
    result: i32,
}

// SAFETY: as for a flight: the submitter keeps the memory, and one thread at a time uses it.
unsafe impl Send for Split {}

/// See the module. It must stay on the thread that made it.
pub struct Passthrough {
    slots: u32,
    signal: Option<RawFd>,
    ring: Option<(IoUring<Entry128, Entry32>, Arc<Claims>, ViewPages)>,
    splits: Vec<Split>,
    request_count: usize,
    /// The windows of all requests. Each command needs a page for its views.
    window_sum: usize,
    /// With their slots.
    queued: VecDeque<(u32, Entry128)>,
}

impl Passthrough {
    /// Completions raise the eventfd `signal`, and make `poll_fd` readable.
    pub fn new(slots: u32, signal: Option<RawFd>) -> Self {
        Self { slots, signal, ring: None, splits: Vec::new(), request_count: 0, window_sum: 0, queued: VecDeque::new() }
    }

    /// Deferred task work would need a single issuer, which claims.rs rules out.
    fn open(&self) -> io::Result<(IoUring<Entry128, Entry32>, Arc<Claims>, ViewPages)> {
        let ring: IoUring<Entry128, Entry32> = IoUring::builder()
            .setup_submit_all()
            .setup_coop_taskrun()
            .setup_taskrun_flag()
            .setup_cqsize(COMPLETION_ENTRIES)
            .dontfork()
            .build(SUBMISSION_ENTRIES)?;
        ring.submitter().register_files_sparse(CLAIMS_MAX)?;
        // As in ring.rs: commands for a drive that hangs must not hold all threads of the kernel.
        ring.submitter().register_iowq_max_workers(&mut [self.slots * WINDOW, 0])?;
        if let Some(signal) = self.signal {
            ring.submitter().register_eventfd(signal)?;
        }
        // SAFETY: the ring stays open while the kernel duplicates its descriptor.
        let claims = Claims::new(unsafe { BorrowedFd::borrow_raw(ring.as_raw_fd()) }.try_clone_to_owned()?);
        Ok((ring, claims, ViewPages::new()?))
    }

    fn prepare(&mut self, lane: &Lane, flight: &Flight) -> io::Result<()> {
        let claims = match &self.ring {
            Some((_, claims, _)) => claims,
            None => {
                self.splits.resize_with(self.slots as usize, Split::default);
                &self.ring.insert(self.open()?).1
            }
        };
        if flight.operation == Operation::Write { lane.claim(claims, flight.fd) } else { Ok(()) }
    }

    /// Queues the commands of a request. False: it is one for the block descriptor.
    pub fn start(&mut self, slot: u32, flight: &Flight) -> bool {
        let Some(lane) = flight.lane().filter(|_| flight.is_first_attempt()) else { return false };
        let Some(namespace) = lane.namespace_for(flight) else { return false };
        if let Err(error) = self.prepare(lane, flight) {
            lane.give_up_passthrough(|| format!("the kernel gives no ring for commands: {error}"));
            return false;
        }
        let split = &mut self.splits[slot as usize];
        assert!(split.lane.is_none(), "a slot has one request at a time");
        namespace.split(flight, &mut split.views, &mut split.entries);
        split.window = split.entries.len().min(WINDOW as usize);
        // A drive that hangs can have all pages, and the others must not wait for it.
        if self.window_sum + split.window > PAGE_COUNT as usize {
            return false;
        }
        self.window_sum += split.window;
        split.lane = Some(Arc::clone(lane));
        (split.sent_count, split.ended_count, split.result) = (0, 0, flight.remaining() as i32);
        self.request_count += 1;
        self.fill_window(slot);
        true
    }

    fn fill_window(&mut self, slot: u32) {
        let split = &mut self.splits[slot as usize];
        let end = split.entries.len().min(split.ended_count + split.window);
        self.queued.extend(split.entries[split.sent_count..end].iter().map(|entry| (slot, entry.clone())));
        split.sent_count = end;
    }

    /// Takes the result of one command. Returns that of its request, after the last one.
    fn advance(&mut self, slot: u32, result: i32) -> Option<i32> {
        let split = &mut self.splits[slot as usize];
        split.ended_count += 1;
        if result != 0 {
            split.result = -libc::EAGAIN;
            split.entries.truncate(split.sent_count);
            if let Some(lane) = split.lane.as_ref().filter(|_| nvme::is_refusal(result)) {
                lane.give_up_passthrough(|| format!("a command was refused: {}", nvme::error_of(result)));
            }
        }
        if split.ended_count < split.entries.len() {
            self.fill_window(slot);
            return None;
        }
        split.lane = None;
        self.request_count -= 1;
        self.window_sum -= split.window;
        Some(split.result)
    }

    pub fn has_ring(&self) -> bool {
        self.ring.is_some()
    }

    /// Readable while results wait. None while nothing is in flight.
    pub fn poll_fd(&self) -> Option<RawFd> {
        self.ring.as_ref().filter(|_| self.request_count > 0).map(|(ring, ..)| ring.as_raw_fd())
    }

    /// Submits what is queued. False: the kernel is short of memory, so call it again soon.
    pub fn flush(&mut self) -> io::Result<bool> {
        let Some((ring, _, pages)) = &mut self.ring else { return Ok(true) };
        loop {
            let mut submission = ring.submission();
            while !submission.is_full()
                && let Some((slot, entry)) = self.queued.pop_front()
            {
                // SAFETY: the split keeps the views of an entry.
                let (page, entry) = unsafe { pages.take(entry) };
                // SAFETY: the page and the memory of the flight stay until the completion.
                unsafe { submission.push(&entry.user_data(u64::from(page) << 32 | u64::from(slot))) }.expect("the queue has space");
            }
            let count = submission.len() as u32;
            drop(submission);
            if count == 0 || !enter(ring, count, EnterFlags::empty())? {
                return Ok(count == 0);
            }
        }
    }

    /// Appends (slot, result) of the requests that have ended. A `flush` must follow.
    pub fn collect(&mut self, results: &mut Vec<(u32, i32)>) -> io::Result<()> {
        while self.request_count > 0
            && let Some((ring, _, pages)) = &mut self.ring
        {
            let next = ring.completion().next();
            if let Some(entry) = next {
                let slot = entry.user_data() as u32;
                pages.give((entry.user_data() >> 32) as u32);
                results.extend(self.advance(slot, entry.result()).map(|result| (slot, result)));
                continue;
            }
            let submission = ring.submission();
            let has_work = submission.taskrun() || submission.cq_overflow();
            drop(submission);
            // Work that comes later wakes the owner again.
            if !has_work || !enter(ring, 0, EnterFlags::GETEVENTS)? || ring.completion().is_empty() {
                break;
            }
        }
        Ok(())
    }
}

/// It never waits. False: the kernel is short of memory.
fn enter(ring: &IoUring<Entry128, Entry32>, count: u32, flags: EnterFlags) -> io::Result<bool> {
    // SAFETY: as in `flush`. There is no argument.
    match unsafe { ring.submitter().enter::<libc::sigset_t>(count, 0, flags.bits(), None) } {
        Err(error) if matches!(error.raw_os_error(), Some(libc::EINTR | libc::EAGAIN | libc::EBUSY)) => Ok(false),
        result => result.map(|_| true),
    }
}

impl Drop for Passthrough {
    fn drop(&mut self) {
        if self.request_count > 0 {
            // The claims of these lanes must stay.
            std::mem::forget(std::mem::take(&mut self.splits));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flight::ForeignView;
    use crate::namespace::tests::namespace;
    use crate::namespace::{Namespace, PAGE_BYTES};

    /// A read of 20 commands. Nothing is submitted: the tests play the device.
    fn started() -> (Passthrough, Arc<Lane>) {
        let lane = Lane::new(Ok(Namespace { command_bytes_max: PAGE_BYTES, ..namespace("/dev/null") }), Err(String::new()));
        let mut flight = Flight::default();
        flight.begin(Operation::Read, -1, 0, &[ForeignView { address: 4096 as *mut u8, length: 20 * 4096 }]);
        flight.set_lane(Some(Arc::clone(&lane)));
        let mut passthrough = Passthrough::new(64, None);
        assert!(passthrough.start(3, &flight), "{:?}", lane.problems());
        (passthrough, lane)
    }

    #[test]
    fn a_request_has_a_window_of_commands_and_ends_with_the_last() {
        let (mut passthrough, _) = started();
        for ended in 0..19 {
            assert_eq!(passthrough.queued.len(), (16 + ended).min(20));
            assert_eq!(passthrough.advance(3, 0), None);
        }
        assert_eq!(passthrough.advance(3, 0), Some(20 * 4096));
    }

    #[test]
    fn requests_beyond_the_pages_go_to_the_block_descriptor() {
        let (mut passthrough, lane) = started();
        let mut flight = Flight::default();
        flight.begin(Operation::Read, -1, 0, &[ForeignView { address: 4096 as *mut u8, length: 20 * 4096 }]);
        flight.set_lane(Some(lane));
        assert_eq!((4..64).filter(|&slot| passthrough.start(slot, &flight)).count(), 31);
        while passthrough.advance(3, 0).is_none() {}
        assert!(passthrough.start(63, &flight));
    }

    #[test]
    fn a_status_is_no_count_of_bytes_and_waits_for_the_other_commands() {
        for (result, is_given_up) in [(0x82, false), (0x4281, false), (4096, false), (-libc::EINTR, false), (0x4002, true)] {
            let (mut passthrough, lane) = started();
            assert_eq!(passthrough.advance(3, result), None);
            for _ in 0..14 {
                assert_eq!(passthrough.advance(3, 0), None);
            }
            assert_eq!((passthrough.advance(3, 0), passthrough.queued.len()), (Some(-libc::EAGAIN), 16));
            assert_eq!(lane.problems().passthrough.is_some(), is_given_up);
        }
    }
}
