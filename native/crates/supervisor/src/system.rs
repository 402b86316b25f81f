//! The system calls that the standard library lacks.
use std::fs::File;
use std::io;
use std::os::fd::FromRawFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::ptr::null_mut;
use std::time::Duration;

fn signals() -> libc::sigset_t {
    // SAFETY: all zeroes is the empty set, and the calls only change it.
    unsafe {
        let mut set = std::mem::zeroed();
        for signal in [libc::SIGCHLD, libc::SIGTERM, libc::SIGINT, libc::SIGHUP, libc::SIGUSR1] {
            libc::sigaddset(&mut set, signal);
        }
        set
    }
}

/// From now on only `next_signal` takes them.
pub fn block_signals() {
    // SAFETY: the set lives during the call.
    unsafe { libc::sigprocmask(libc::SIG_BLOCK, &signals(), null_mut()) };
}

/// -1 after the time.
pub fn next_signal(timeout: Duration) -> i32 {
    let time = libc::timespec { tv_sec: timeout.as_secs() as _, tv_nsec: timeout.subsec_nanos().into() };
    // SAFETY: the set and the time live during the call.
    unsafe { libc::sigtimedwait(&signals(), null_mut(), &time) }
}

/// A file in memory that children inherit under this number.
pub fn memory_at(fd: i32) -> io::Result<File> {
    // SAFETY: the name is a C string. Nothing else in this process uses the number.
    unsafe {
        let made = libc::memfd_create(c"cfs-hand-over".as_ptr(), 0);
        if made < 0 || libc::dup2(made, fd) < 0 {
            return Err(io::Error::last_os_error());
        }
        if made != fd {
            close(made);
        }
        Ok(File::from_raw_fd(fd))
    }
}

/// Returns the inherited memory. This process is killed when its parent ends.
pub fn serve_holder(memory: i32, lock: i32) -> io::Result<File> {
    // SAFETY: the calls take no pointers. The memory is open, and nothing else here uses it.
    unsafe {
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
        if libc::fcntl(memory, libc::F_GETFD) < 0 || libc::fcntl(lock, libc::F_SETFD, libc::FD_CLOEXEC) < 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(File::from_raw_fd(memory))
    }
}

/// The child is killed when this process ends.
pub fn spawn_dependent(mut command: Command) -> io::Result<i32> {
    let (parent, blocked) = (std::process::id() as i32, signals());
    // SAFETY: only system calls run between fork and exec.
    unsafe {
        command.pre_exec(move || {
            libc::sigprocmask(libc::SIG_UNBLOCK, &blocked, null_mut());
            libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
            if libc::getppid() == parent { Ok(()) } else { Err(io::Error::from_raw_os_error(libc::ESRCH)) }
        });
    }
    Ok(command.spawn()?.id() as i32)
}

/// Reaps the children that have ended. Returns the status if `pid` is among them.
pub fn reap(pid: i32) -> Option<ExitStatus> {
    loop {
        let mut status = 0;
        // SAFETY: status has room for the answer.
        match unsafe { libc::waitpid(-1, &mut status, libc::WNOHANG) } {
            ended if ended == pid => return Some(ExitStatus::from_raw(status)),
            ..=0 => return None,
            _ => {}
        }
    }
}

pub fn kill(pid: i32, signal: i32) {
    // SAFETY: kill has no preconditions.
    unsafe { libc::kill(pid, signal) };
}

/// For a descriptor that no object owns.
pub fn close(fd: i32) {
    // SAFETY: close on a number is safe.
    unsafe { libc::close(fd) };
}
