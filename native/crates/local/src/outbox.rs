//! Small messages that another thread sends, while their own thread goes on.
//!
//! A send runs the whole network stack, and on one machine it also wakes the receiver, which then
//! takes the core. That is a quarter of what a small call costs a server with many clients.
//! Invariant: the bytes of a socket leave in the order in which they were accepted. So its own
//! thread sends nothing while the outbox has bytes, or while the sender is at work on it.

use std::io::Error;
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// An outbox holds no more.
pub const OUTBOX_BYTES: usize = 8192;
/// To wake the sender costs as much as a send, so it looks for more work before it sleeps.
const LOOK: Duration = Duration::from_micros(300);
/// For a socket that was full. The next write of its own thread also sends the rest.
const RETRY: Duration = Duration::from_millis(100);

/// None on a single core, or if no thread can start.
static SENDER: LazyLock<Option<Sender<Arc<Outbox>>>> = LazyLock::new(|| {
    std::thread::available_parallelism().ok().filter(|cores| cores.get() > 1)?;
    let (sender, receiver) = channel();
    std::thread::Builder::new().name("cfs-sender".into()).spawn(move || serve(&receiver)).ok()?;
    Some(sender)
});

#[derive(Default)]
struct State {
    bytes: Vec<u8>,
    /// The sender will look at this outbox.
    is_listed: bool,
    /// So many bytes are with a thread that sends them now.
    taken_bytes: usize,
    is_closed: bool,
}

/// It keeps the socket open until the sender is done with it.
pub struct Outbox {
    fd: Arc<OwnedFd>,
    state: Mutex<State>,
}

impl Outbox {
    pub fn new(fd: Arc<OwnedFd>) -> Arc<Self> {
        Arc::new(Self { fd, state: Mutex::default() })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes a copy of all parts, or returns false.
    pub fn post<'a>(self: &Arc<Self>, parts: impl Iterator<Item = &'a [u8]> + Clone) -> bool {
        let Some(sender) = SENDER.as_ref() else { return false };
        let mut state = self.lock();
        if state.taken_bytes + state.bytes.len() + parts.clone().map(<[u8]>::len).sum::<usize>() > OUTBOX_BYTES {
            return false;
        }
        parts.for_each(|part| state.bytes.extend_from_slice(part));
        let was_listed = std::mem::replace(&mut state.is_listed, true);
        drop(state);
        was_listed || sender.send(Arc::clone(self)).is_ok()
    }

    /// Sends what the socket takes. True if everything has left.
    pub fn flush(&self) -> bool {
        let mut state = self.lock();
        while state.taken_bytes == 0 && !state.bytes.is_empty() {
            let mut bytes = std::mem::take(&mut state.bytes);
            state.taken_bytes = bytes.len();
            // The receiver may take this core at once, so no lock is held meanwhile.
            drop(state);
            bytes.drain(..self.send(&bytes));
            state = self.lock();
            state.taken_bytes = 0;
            if !bytes.is_empty() {
                state.bytes.splice(..0, bytes);
                return false;
            }
        }
        state.taken_bytes == 0
    }

    /// A broken socket takes everything. Its next read or write reports the failure.
    fn send(&self, bytes: &[u8]) -> usize {
        // SAFETY: the kernel only reads the slice.
        let count = unsafe { libc::send(self.fd.as_raw_fd(), bytes.as_ptr().cast(), bytes.len(), libc::MSG_NOSIGNAL | libc::MSG_DONTWAIT) };
        usize::try_from(count).unwrap_or_else(|_| {
            if matches!(Error::last_os_error().raw_os_error(), Some(libc::EAGAIN | libc::EINTR)) { 0 } else { bytes.len() }
        })
    }

    /// What a full socket does not take is lost.
    pub fn close(&self) {
        self.flush();
        self.lock().is_closed = true;
    }

    /// For the sender. True if it must come again.
    fn visit(&self) -> bool {
        self.lock().is_listed = false;
        if self.flush() {
            return false;
        }
        let state = self.lock();
        !state.is_closed
    }
}

fn serve(receiver: &Receiver<Arc<Outbox>>) {
    let mut full: Vec<Arc<Outbox>> = Vec::new();
    let mut retry_at = Instant::now();
    loop {
        let next = look(receiver).or_else(|| if full.is_empty() { receiver.recv().ok() } else { receiver.recv_timeout(RETRY).ok() });
        full.extend(next.filter(|outbox| outbox.visit() && !full.iter().any(|other| Arc::ptr_eq(other, outbox))));
        if !full.is_empty() && Instant::now() >= retry_at {
            full.retain(|outbox| outbox.visit());
            retry_at = Instant::now() + RETRY;
        }
    }
}

fn look(receiver: &Receiver<Arc<Outbox>>) -> Option<Arc<Outbox>> {
    let until = Instant::now() + LOOK;
    loop {
        let next = receiver.try_recv().ok();
        if next.is_some() || Instant::now() > until {
            return next;
        }
        std::thread::yield_now();
    }
}
