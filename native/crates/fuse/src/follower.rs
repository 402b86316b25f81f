//! Moves the serving thread to the core of a program that makes one call after the other.
//!
//! On two cores, each reply must wake a core that has just gone to sleep. That takes twice as long
//! as the whole request on one core. A thread that polls never sleeps, so the scheduler never moves
//! it to its caller. It moves by itself, and stays free to run anywhere.
//! Invariant: where the scheduler keeps the two apart, moves become as rare as `PAUSE_MAX`.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

/// So many requests of one thread from another core, without a break, are worth a move.
const STREAK: u32 = 8;
const PAUSE_MIN: Duration = Duration::from_micros(500);
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// So many requests from the same core have paid for a move.
const PAYING: u32 = 32;

pub struct Follower {
    caller: u32,
    far_count: u32,
    near_count: u32,
    pause: Duration,
    waits_until: Instant,
}

impl Follower {
    pub fn new(now: Instant) -> Self {
        Self { caller: 0, far_count: 0, near_count: 0, pause: PAUSE_MIN, waits_until: now }
    }

    /// Notes a request that came while this thread polled. Returns true when it should move now.
    /// `is_far`: the request came later than the first yield, so its caller runs elsewhere.
    pub fn saw(&mut self, caller: u32, is_far: bool, now: Instant) -> bool {
        let is_same = std::mem::replace(&mut self.caller, caller) == caller;
        self.far_count = if is_far && is_same { self.far_count.saturating_add(1) } else { 0 };
        self.near_count = self.near_count.saturating_add(u32::from(!is_far));
        if self.far_count < STREAK || now < self.waits_until {
            return false;
        }
        self.pause = if self.near_count >= PAYING { PAUSE_MIN } else { (self.pause * 2).min(PAUSE_MAX) };
        self.waits_until = now + self.pause;
        (self.far_count, self.near_count) = (0, 0);
        true
    }
}

/// Finds the core of a thread, on a thread of its own. The serving thread must not read /proc:
/// a caller in execve(2) holds the lock of its files there while it waits for our reply.
pub struct Locator {
    questions: SyncSender<u32>,
    answers: Receiver<usize>,
}

impl Locator {
    /// Its thread ends with it. Without a thread it never answers.
    pub fn start() -> Self {
        let ((questions, asked), (found, answers)) = (sync_channel::<u32>(1), sync_channel(1));
        let _ = std::thread::Builder::new().name("cfs-locator".into()).spawn(move || {
            for thread in asked {
                if let Some(core) = std::fs::read(format!("/proc/{thread}/stat")).ok().and_then(|stat| core_in(&stat)) {
                    let _ = found.try_send(core);
                }
            }
        });
        Self { questions, answers }
    }

    /// Never waits. The question is dropped while an earlier one waits.
    pub fn ask(&self, thread: u32) {
        let _ = self.questions.try_send(thread);
    }

    /// The core on which a thread that was asked for ran last.
    pub fn answer(&self) -> Option<usize> {
        self.answers.try_recv().ok()
    }
}

/// Moves this thread to a core, if it may run there.
pub fn move_to_core(core: usize) {
    let size = size_of::<libc::cpu_set_t>();
    // SAFETY: all zeros is an empty set, the core is inside it, and the calls get its size.
    unsafe {
        let (mut allowed, mut only): (libc::cpu_set_t, libc::cpu_set_t) = (std::mem::zeroed(), std::mem::zeroed());
        if core >= 8 * size || libc::sched_getaffinity(0, size, &mut allowed) != 0 || !libc::CPU_ISSET(core, &allowed) {
            return;
        }
        libc::CPU_SET(core, &mut only);
        if libc::sched_setaffinity(0, size, &only) == 0 {
            libc::sched_setaffinity(0, size, &allowed);
        }
    }
}

/// Field 39 of proc_pid_stat(5). Field 2 is the name in parentheses, which may contain anything.
fn core_in(stat: &[u8]) -> Option<usize> {
    let fields = &stat[stat.iter().rposition(|byte| *byte == b')')? + 1..];
    std::str::from_utf8(fields).ok()?.split_ascii_whitespace().nth(39 - 3)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Moves during `count` requests, one each 30 µs.
    fn moves(count: u32, request: impl Fn(u32) -> (u32, bool)) -> usize {
        let begin = Instant::now();
        let mut follower = Follower::new(begin);
        (0..count).filter(|at| follower.saw(request(*at).0, request(*at).1, begin + Duration::from_micros(30) * *at)).count()
    }

    #[test]
    fn only_a_lone_caller_on_another_core_is_followed() {
        assert_eq!(moves(20, |_| (7, true)), 1);
        assert_eq!(moves(1000, |_| (7, false)), 0);
        assert_eq!(moves(1000, |at| (7 + at % 2, true)), 0);
    }

    #[test]
    fn moves_that_do_not_last_become_rare() {
        assert!(moves(100_000, |_| (7, true)) < 40);
        assert_eq!(moves(100_000, |at| (7, at % 100 < 10)), 1000);
    }

    #[test]
    fn the_name_of_a_thread_cannot_hide_its_core() {
        let fields: Vec<String> = (3..=52).map(|field| field.to_string()).collect();
        assert_eq!(core_in(format!("1 (a) b) {}\n", fields.join(" ")).as_bytes()), Some(39));
        assert_eq!(core_in(b"1 (a) S"), None);
    }

    #[test]
    fn a_move_leaves_the_allowed_cores_as_they_were() {
        let allowed = || std::thread::available_parallelism().map(usize::from).ok();
        let before = allowed();
        let locator = Locator::start();
        locator.ask(std::process::id());
        move_to_core(locator.answers.recv().expect("this process has a core"));
        assert_eq!(allowed(), before);
    }
}
