//! Runs a notification until it has ended, or sleeps on the lock of a page.
//!
//! The kernel keeps the last page of a write locked if that page is not valid, and the request does
//! not say so. A notification for the page tells the two cases apart: it ends, or its thread sleeps
//! on the lock. A thread that only lacks a core counts as neither.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use std::{fs, io, thread};

const LOOK_EVERY: Duration = Duration::from_millis(1);
/// A page fault holds the lock of a valid page too, but not for so many looks in a row.
const LOOKS_AT_LOCK: u32 = 3;
/// For a kernel that does not show why a thread sleeps, and for a machine without /proc.
const LOOKS_ASLEEP: u32 = 1000;

/// True if `notify` has ended. Otherwise its thread goes on when the page is unlocked.
pub fn run_unless_locked(notify: impl FnOnce() + Send + 'static) -> io::Result<bool> {
    let (sender, receiver) = channel();
    thread::Builder::new().name("cfs-notify".into()).spawn(move || {
        // The receiver is gone only if nobody waits any more.
        let _ = sender.send(fs::canonicalize("/proc/thread-self").unwrap_or_else(|_| PathBuf::from("/proc/thread-self/none")));
        notify();
    })?;
    let Ok(task) = receiver.recv() else { return Ok(true) };
    let (mut at_lock, mut asleep) = (0, 0);
    while receiver.recv_timeout(LOOK_EVERY) == Err(RecvTimeoutError::Timeout) {
        asleep = if is_asleep(&task) { asleep + 1 } else { 0 };
        at_lock = if asleep > 0 && waits_for_page(&task) { at_lock + 1 } else { 0 };
        if at_lock >= LOOKS_AT_LOCK || asleep >= LOOKS_ASLEEP {
            return Ok(false);
        }
    }
    Ok(true)
}

/// proc_pid_stat(5): the state follows the name, which is in parentheses.
fn is_asleep(task: &Path) -> bool {
    fs::read_to_string(task.join("stat")).map_or(true, |stat| stat.contains(") D "))
}

fn waits_for_page(task: &Path) -> bool {
    fs::read_to_string(task.join("wchan")).is_ok_and(|name| is_page_wait(&name))
}

fn is_page_wait(function: &str) -> bool {
    ["folio_wait_bit", "folio_lock", "wait_on_page_bit", "lock_page"].iter().any(|part| function.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_notification_is_not_taken_for_a_locked_page() {
        assert!(run_unless_locked(|| thread::sleep(LOOK_EVERY * LOOKS_AT_LOCK * 10)).unwrap());
    }
}
