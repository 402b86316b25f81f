//! Tells whether a read has waited for a drive, or was answered by the page cache. Its duration
//! alone does not tell, because a busy machine takes the core away. Source: getrusage(2).

use std::time::{Duration, Instant};

/// No drive is faster, so most reads need only one look at the counters.
const DRIVE_TIME_MIN: Duration = Duration::from_micros(20);
/// Some file systems count no blocks. A sleep for a lock is rarely as long as this.
const SLEEP_TIME_MIN: Duration = Duration::from_millis(2);

fn usage_of_thread() -> libc::rusage {
    // SAFETY: the struct has only numbers, and the kernel fills it.
    unsafe {
        let mut usage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage);
        usage
    }
}

/// The result of `read`, and whether it has waited.
pub fn watched<T>(read: impl FnOnce() -> T) -> (T, bool) {
    let (before, began) = (usage_of_thread(), Instant::now());
    let result = read();
    let time = began.elapsed();
    if time < DRIVE_TIME_MIN {
        return (result, false);
    }
    let after = usage_of_thread();
    (result, after.ru_inblock != before.ru_inblock || (after.ru_nvcsw != before.ru_nvcsw && time >= SLEEP_TIME_MIN))
}
