//! The process of a mount: it keeps descriptors open, and starts a worker again when one has ended.
//! Use: cfs-supervisor SOCKET PROGRAM [ARGUMENT…]
//!
//! It runs until the unmount, also under workers of later releases. So it knows nothing of FUSE or
//! cfs, and its contract (packages/mount/src/supervision.ts) never changes:
//!
//! ```text
//! descriptor 4   only for the first worker; each worker gets all other descriptors
//! descriptor 6   memory that outlives the workers, which begins with a note
//! note           | wish of the worker 1 | count of stop signals 1 | words, each with a NUL | NUL |
//! ```
//!
//! With CFS_HELD=new or CFS_HELD=resume, its parent holds the mount and gives it descriptor 6. It
//! ends with that parent. Descriptor 7 is then a lock, which no worker gets.
mod system;

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::os::unix::net::UnixListener;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus};
use std::time::Duration;

const CHANNEL_FD: i32 = 4;
const MEMORY_FD: i32 = 6;
const LOCK_FD: i32 = 7;
const NOTE_BYTES: usize = 1 << 16;
const STARTING: u8 = 0;
const RESTART: u8 = 1;
const END: u8 = 2;
const UPGRADE: u8 = 3;
/// The mount ends when so many workers in a row did not get as far as to serve.
const FAILED_STARTS_MAX: u32 = 10;
const PAUSE: Duration = Duration::from_millis(200);

struct Supervisor {
    memory: File,
    stop_count: u8,
}

impl Supervisor {
    /// Returns how the last worker has ended. `is_resumed`: another supervisor has had the mount.
    fn supervise(&mut self, mut words: Vec<OsString>, is_resumed: bool) -> io::Result<ExitStatus> {
        let mut status = self.run(&words, is_resumed.then_some("new supervisor"))?;
        let mut proven = is_resumed.then(|| words.clone());
        let mut failed_starts = 0;
        loop {
            let mut note = vec![0; NOTE_BYTES];
            self.memory.read_exact_at(&mut note, 0)?;
            match (note[0], &proven) {
                (RESTART | UPGRADE, _) => (proven, failed_starts) = (Some(words.clone()), 0),
                (END, _) | (_, None) => return Ok(status),
                (_, Some(proven)) => {
                    std::thread::sleep(PAUSE * failed_starts);
                    words.clone_from(proven);
                    failed_starts += 1;
                }
            }
            if failed_starts == FAILED_STARTS_MAX {
                return Err(io::Error::other(format!("{failed_starts} workers in a row did not start; the last ended with {status}")));
            }
            if note[0] == UPGRADE {
                let named = note[2..].split(|byte| *byte == 0).take_while(|word| !word.is_empty());
                words = named.map(|word| OsStr::from_bytes(word).to_owned()).collect();
            }
            let cause = match status.signal() {
                _ if note[0] == UPGRADE => "upgrade".to_owned(),
                Some(signal) => format!("signal {signal}"),
                None => format!("exit code {}", status.code().unwrap_or(1)),
            };
            status = self.run(&words, Some(&cause)).unwrap_or_else(|error| {
                log("a worker cannot be started", &error);
                ExitStatus::from_raw(127 << 8)
            });
        }
    }

    /// Runs one worker to its end. `cause`: how the one before has ended.
    fn run(&mut self, words: &[OsString], cause: Option<&str>) -> io::Result<ExitStatus> {
        self.memory.write_all_at(&[STARTING], 0)?;
        let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let mut command = Command::new(program);
        command.args(arguments).env("CFS_WORKER_CAUSE", cause.unwrap_or("mount"));
        if cause.is_some() {
            command.env_remove("NODE_CHANNEL_FD");
        }
        let pid = system::spawn_dependent(command)?;
        if cause.is_none() {
            system::close(CHANNEL_FD);
        }
        loop {
            if matches!(system::next_signal(PAUSE), libc::SIGTERM | libc::SIGINT) {
                self.stop_count = self.stop_count.saturating_add(1);
                // The page exists, so this cannot fail. A worker that still starts ignores SIGURG.
                let _ = self.memory.write_all_at(&[self.stop_count], 1);
                system::kill(pid, libc::SIGURG);
            }
            if let Some(status) = system::reap(pid).or_else(|| stuck_status(pid)) {
                return Ok(status);
            }
        }
    }
}

/// A dead worker cannot be reaped while one of its threads waits for a page. Only the next worker
/// can answer the request that holds this page.
fn stuck_status(pid: i32) -> Option<ExitStatus> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split_whitespace();
    // /proc may belong to another process namespace.
    let is_dead = fields.next()? == "Z" && fs::read_link("/proc/self").ok()?.as_os_str() == fields.next()?;
    is_dead.then(|| ExitStatus::from_raw(fields.nth(47).and_then(|code| code.parse().ok()).unwrap_or(libc::SIGKILL)))
}

fn log(message: &str, error: &io::Error) {
    // A full log must not end the mount.
    let _ = writeln!(io::stderr(), r#"{{"level":"error","message":"{message}","reason":{:?}}}"#, error.to_string());
}

fn serve() -> io::Result<ExitStatus> {
    let mut words = std::env::args_os().skip(1);
    let socket = words.next().ok_or_else(|| io::Error::other("only cfs mount starts this program"))?;
    system::block_signals();
    let held = std::env::var_os("CFS_HELD");
    let is_resumed = held.as_ref().is_some_and(|held| held == "resume");
    let memory = if held.is_some() { system::serve_holder(MEMORY_FD, LOCK_FD)? } else { system::memory_at(MEMORY_FD)? };
    if !is_resumed {
        memory.set_len(NOTE_BYTES as u64)?;
    }
    // The socket only shows that the mount lives while it has no worker.
    let _ = fs::remove_file(&socket);
    let listener = UnixListener::bind(&socket)?;
    let inode = || fs::metadata(&socket).map(|found| found.ino()).ok();
    let own_inode = inode();
    std::thread::Builder::new().spawn(move || listener.incoming().filter(Result::is_err).for_each(|_| std::thread::sleep(PAUSE)))?;
    let ended = Supervisor { memory, stop_count: 0 }.supervise(words.collect(), is_resumed);
    // The next mount at this place may have the name by now.
    if inode() == own_inode {
        let _ = fs::remove_file(&socket);
    }
    ended
}

fn main() {
    let status = serve().inspect_err(|error| log("the mount ends", error)).ok();
    if let Some(signal) = status.and_then(|status| status.signal()) {
        system::kill(std::process::id() as i32, signal);
    }
    std::process::exit(status.and_then(|status| status.code()).unwrap_or(1));
}
