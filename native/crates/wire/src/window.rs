//! The flow-control window of a session follows rate times delay.
//!
//! A paused stream can hold its whole window in memory. So all sessions of the process share one
//! budget for what they have beyond their first window. HTTP/2 cannot take credit back, so a window
//! only grows, and returns to the budget with its session.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

const WINDOW_BYTES_MAX: usize = 128 << 20;
/// Credit returns in steps of half a window, and the rate must be able to double.
const ROUND_TRIPS: f64 = 4.0;

pub struct Budget {
    total_bytes: AtomicUsize,
    used_bytes: AtomicUsize,
}

pub static BUDGET: Budget = Budget::new(32 << 20);

/// What the windows of all sessions may grow by.
pub fn set_window_budget(bytes: usize) {
    BUDGET.total_bytes.store(bytes, Ordering::Relaxed);
}

impl Budget {
    const fn new(total_bytes: usize) -> Self {
        Self { total_bytes: AtomicUsize::new(total_bytes), used_bytes: AtomicUsize::new(0) }
    }

    /// Nobody gets more than it leaves to the others.
    fn take(&self, wanted: usize, held: usize) -> usize {
        let (total, mut taken) = (self.total_bytes.load(Ordering::Relaxed), 0);
        let _ = self.used_bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |used| {
            taken = wanted.min(total.saturating_sub(used + held) / 2);
            Some(used + taken)
        });
        taken
    }
}

pub struct Window {
    budget: &'static Budget,
    first_bytes: usize,
    pub extra_bytes: usize,
    counted_bytes: usize,
    since: Instant,
}

impl Window {
    pub fn new(first_bytes: usize, budget: &'static Budget) -> Self {
        Self { budget, first_bytes, extra_bytes: 0, counted_bytes: 0, since: Instant::now() }
    }

    /// The reader has taken so many bytes. Returns whether the window has grown.
    pub fn count(&mut self, bytes: usize, measure: impl FnOnce() -> (Instant, Duration)) -> bool {
        let size = self.first_bytes + self.extra_bytes;
        self.counted_bytes += bytes;
        if self.counted_bytes < size {
            return false;
        }
        let (now, round_trip) = measure();
        let took = now.saturating_duration_since(std::mem::replace(&mut self.since, now));
        let wanted = ROUND_TRIPS * std::mem::take(&mut self.counted_bytes) as f64 * round_trip.div_duration_f64(took);
        let more = self.budget.take((wanted as usize).min(2 * size).min(WINDOW_BYTES_MAX).saturating_sub(size), self.extra_bytes);
        self.extra_bytes += more;
        more > 0
    }
}

impl Drop for Window {
    fn drop(&mut self) {
        self.budget.used_bytes.fetch_sub(self.extra_bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    /// The size in MiB after 100 round trips. In each, the sender can use half of the window.
    fn settle(window: &mut Window, mib_per_ms: usize, round_trip_ms: usize) -> usize {
        let (mut now, round_trip) = (window.since, Duration::from_millis(round_trip_ms as u64));
        for _ in 0..100 {
            now += round_trip;
            window.count((mib_per_ms * round_trip_ms * MIB).min((window.first_bytes + window.extra_bytes) / 2), || (now, round_trip));
        }
        (window.first_bytes + window.extra_bytes) / MIB
    }

    #[test]
    fn a_window_follows_rate_times_delay() {
        static LARGE: Budget = Budget::new(1 << 30);
        let sizes = [(1, 1), (1, 5), (1, 20), (10, 20)].map(|(rate, delay)| settle(&mut Window::new(8 * MIB, &LARGE), rate, delay));
        assert_eq!(sizes, [8, 20, 80, 128]);
    }

    #[test]
    fn windows_share_the_budget_and_give_it_back() {
        static SMALL: Budget = Budget::new(32 * MIB);
        let mut windows = [(); 3].map(|()| Window::new(8 * MIB, &SMALL));
        assert_eq!(windows.each_mut().map(|window| settle(window, 10, 20)), [24, 16, 12]);
        drop(windows);
        assert_eq!(SMALL.used_bytes.load(Ordering::Relaxed), 0);
    }
}
