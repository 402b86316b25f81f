//! How long to look for the next request before the thread goes to sleep.
//!
//! A program that makes one call after the other sends its next request a few microseconds after
//! our reply; going to sleep in between and being woken costs ten times the work itself. So after a
//! batch that was answered at once the device is looked at again for `LOOK`, giving the core to
//! whoever wants it between two looks. Looking that finds nothing soon stops: luck counts what it
//! was worth.
//! On a busy machine the core goes to a program that keeps it for milliseconds, and a sleeping
//! thread would have been woken sooner. So a look that overran stops all looking for a multiple of
//! its time.
//! Invariant: between two sleeps at most `SERVE` passes before the event loop gets its turn, and a
//! run of fruitless looks costs at most `LUCK_MAX` × `LOOK`, then one look in `RETRY_EVERY`.

use std::time::{Duration, Instant};

/// Longer than a program thinks between two calls, about as long as a wake-up costs.
const LOOK: Duration = Duration::from_micros(40);
/// Timers and sockets wait no longer than this for a busy device.
const SERVE: Duration = Duration::from_micros(400);
/// A look that ends so much too late has lost its core to somebody else than the caller.
const OVERRUN: Duration = Duration::from_millis(1);
const REST_FACTOR: u32 = 8;
const REST_MAX: Duration = Duration::from_millis(100);
const LUCK_MAX: u32 = 8;
const RETRY_EVERY: u32 = 32;

pub struct Patience {
    luck: u32,
    skipped: u32,
    is_worth_it: bool,
    rests_until: Instant,
}

impl Patience {
    /// A single core has nobody else to send the next request meanwhile.
    pub fn new(cores: usize) -> Self {
        Self { luck: LUCK_MAX, skipped: 0, is_worth_it: cores > 1, rests_until: Instant::now() }
    }

    /// The moment at which serving ends, for a thread that begins now.
    pub fn serve_until(&self) -> Instant {
        Instant::now() + SERVE
    }

    /// Until when to look for the next request; None: go to sleep now.
    pub fn look_until(&mut self, now: Instant) -> Option<Instant> {
        if !self.is_worth_it || now < self.rests_until {
            return None;
        }
        if self.luck == 0 {
            self.skipped += 1;
            if self.skipped < RETRY_EVERY {
                return None;
            }
            self.skipped = 0;
        }
        Some(now + LOOK)
    }

    /// The result of a look that was to end at `until`.
    pub fn looked(&mut self, found: bool, until: Instant, now: Instant) {
        let late = now.saturating_duration_since(until);
        if late > OVERRUN {
            self.rests_until = now + (late * REST_FACTOR).min(REST_MAX);
        }
        self.luck = if found { (self.luck + 2).min(LUCK_MAX) } else { self.luck.saturating_sub(1) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fruitless_looks_become_rare_and_fruitful_ones_bring_them_back() {
        let mut patience = Patience::new(2);
        let now = Instant::now();
        for _ in 0..LUCK_MAX {
            assert!(patience.look_until(now).is_some());
            patience.looked(false, now, now);
        }
        let looks = (0..RETRY_EVERY * 3).filter(|_| patience.look_until(now).is_some()).count();
        assert_eq!(looks, 3);
        patience.looked(true, now, now);
        assert!(patience.look_until(now).is_some());
    }

    #[test]
    fn a_look_that_lost_the_core_stops_looking_for_a_while() {
        let mut patience = Patience::new(2);
        let until = Instant::now();
        let now = until + 3 * OVERRUN;
        patience.looked(true, until, now);
        assert!(patience.look_until(now + OVERRUN).is_none());
        assert!(patience.look_until(now + REST_MAX).is_some());
    }

    #[test]
    fn one_core_never_looks() {
        assert!(Patience::new(1).look_until(Instant::now()).is_none());
    }
}
