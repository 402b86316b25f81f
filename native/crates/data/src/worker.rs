//! One data thread: it runs computations, and takes turns on its links.
//!
//! Invariant: a session has no target when the transfers of its link are dropped.

use crate::fetch::KnownChecksums;
use crate::link::Link;
use crate::mailbox::{Letter, Load, Mailbox};
use crate::transfers::Transfers;
use cfs_uring::{READABLE, Reactor, WRITABLE, Wake};
use cfs_wire::{Event, Failure, Sends, Session, Sockets};
use std::collections::BTreeMap;
use std::io;
use std::ptr::NonNull;
use std::sync::Arc;

/// It takes what is left of a TLS record behind the end of a payload.
const SCRATCH_BYTES: usize = 32 << 10;
/// More requests wait in the reactor.
const RING_ENTRIES: u32 = 64;
/// The token of the mailbox. Those of the sockets are the numbers of their links.
const LETTERS: u64 = 1 << 32;

struct Served {
    link: Arc<Link>,
    /// None once the stream has ended.
    transfers: Option<Transfers>,
}

impl Drop for Served {
    fn drop(&mut self) {
        self.link.drop_session(&mut self.link.lock());
    }
}

pub struct Worker {
    reactor: Reactor,
    links: BTreeMap<u32, Served>,
    /// The links that get a turn, with the events of their sockets.
    due: BTreeMap<u32, u32>,
    computations: Vec<(Box<dyn FnOnce() + Send>, Load)>,
    sends: Sends,
    scratch: Vec<u8>,
    is_closing: bool,
    mailbox: Arc<Mailbox>,
    known: Arc<KnownChecksums>,
}

impl Worker {
    /// Must be called on the thread that runs it.
    pub fn open(mailbox: Arc<Mailbox>, known: Arc<KnownChecksums>, sockets: Sockets) -> io::Result<Self> {
        // Most containers refuse io_uring.
        let with_ring = (sockets != Sockets::Epoll).then(|| Reactor::open(RING_ENTRIES, false).ok()).flatten();
        Ok(Self {
            reactor: with_ring.map_or_else(Reactor::without_ring, Ok)?,
            links: BTreeMap::new(),
            due: BTreeMap::new(),
            computations: Vec::new(),
            sends: Sends::new(sockets),
            scratch: vec![0; SCRATCH_BYTES],
            is_closing: false,
            mailbox,
            known,
        })
    }

    /// It does not wait for sends at its end, because they use no memory of a task.
    pub fn run(mut self) -> io::Result<()> {
        let mut wakes = Vec::new();
        loop {
            self.reactor.watch(LETTERS, self.mailbox.fd(), READABLE)?;
            self.reactor.wait(self.sends.trim(), &mut wakes)?;
            wakes.drain(..).for_each(|wake| self.note(wake));
            if self.is_closing {
                return Ok(());
            }
            // Requests leave first, so that the nodes work while this thread does.
            let due = std::mem::take(&mut self.due);
            for (&number, &events) in due.iter().filter(|(_, events)| *events & READABLE == 0) {
                self.turn(number, events);
            }
            for (work, _load) in self.computations.drain(..) {
                self.reactor.submit()?;
                work();
            }
            for (&number, &events) in due.iter().filter(|(_, events)| *events & READABLE != 0) {
                self.reactor.submit()?;
                self.turn(number, events);
            }
        }
    }

    fn note(&mut self, wake: Wake) {
        match wake {
            Wake::Ready { token: LETTERS, .. } => self.mailbox.take_letters().into_iter().for_each(|letter| self.read(letter)),
            Wake::Ready { token, events } => *self.due.entry(token as u32).or_default() |= events,
            Wake::Send { token, step } => {
                let number = self.sends.link_of(token);
                let mut guard = self.links.get(&number).map(|served| served.link.lock());
                let socket = guard.as_mut().and_then(|guard| guard.as_mut()).map(|driven| driven.session.socket_mut());
                if self.sends.note(token, step, socket) {
                    *self.due.entry(number).or_default() |= WRITABLE;
                }
            }
            Wake::Transferred { .. } => unreachable!("a data thread has no file"),
        }
    }

    fn read(&mut self, letter: Letter) {
        let number = match letter {
            Letter::End => return self.is_closing = true,
            Letter::Run(work, load) => return self.computations.push((work, load)),
            Letter::Touched(number) => number,
            Letter::Adopt(link) => {
                if let Some(driven) = link.lock().as_mut() {
                    driven.session.socket_mut().set_lending(self.reactor.has_ring());
                }
                let number = link.number;
                self.links.insert(number, Served { link, transfers: Some(Transfers::default()) });
                number
            }
            Letter::Transfer(number, transfer, receipt, load) => {
                if let Some(transfers) = self.links.get_mut(&number).and_then(|served| served.transfers.as_mut()) {
                    transfers.begin(transfer, receipt, load, &self.known);
                }
                number
            }
        };
        self.due.entry(number).or_default();
    }

    fn turn(&mut self, number: u32, events: u32) {
        let Some(Served { link, transfers }) = self.links.get_mut(&number) else { return };
        let mut guard = link.lock();
        if let Some(driven) = guard.as_mut() {
            // An error of the socket shows at the next read.
            driven.session.ready(events & READABLE != 0, events & WRITABLE != 0);
            let watched = pump(&mut driven.session, link, transfers, &mut self.scratch, &self.known).and_then(|()| {
                let socket = driven.session.socket_mut();
                self.sends.start(number, socket, &mut self.reactor);
                let events = READABLE | if socket.is_full() { WRITABLE } else { 0 };
                self.reactor
                    .watch(number.into(), socket.fd(), events)
                    .map_err(|error| Failure::Errno(error.raw_os_error().unwrap_or(libc::EIO)))
            });
            let Err(failure) = watched else { return };
            link.drop_session(&mut guard);
            link.pass_on(Event::Lost(failure));
        }
        drop(guard);
        self.reactor.forget(number.into());
        self.links.remove(&number);
    }
}

/// Sends and receives until the socket has nothing more in this turn.
fn pump(
    session: &mut Session,
    link: &Link,
    open: &mut Option<Transfers>,
    scratch: &mut [u8],
    known: &KnownChecksums,
) -> Result<(), Failure> {
    let stream = link.stream;
    let mut next = Some(Event::Room { id: stream });
    while let Some(event) = next {
        match (event, open.as_mut()) {
            (Event::Lost(failure), _) => return Err(failure),
            (Event::Room { id }, Some(transfers)) if id == stream => transfers.send(|pieces| session.write(stream, pieces)),
            (Event::Came { id, target_bytes, scratch_bytes }, Some(transfers)) if id == stream => {
                transfers.came(target_bytes, &scratch[..scratch_bytes], known).map_err(Failure::Malformed)?;
                // SAFETY: the fetch keeps its target until the next Came event. See the invariant.
                unsafe { session.aim(stream, transfers.target().map(NonNull::from)) };
            }
            (Event::Room { .. } | Event::Came { .. }, _) => {}
            (event, _) => {
                if matches!(event, Event::Ended { id } | Event::Closed { id, .. } if id == stream) {
                    link.end();
                    // SAFETY: this only removes the target.
                    unsafe { session.aim(stream, None) };
                    *open = None;
                }
                if !link.pass_on(event) {
                    return Err(Failure::Malformed("the peer sends too many headers or pongs"));
                }
            }
        }
        next = session.next_event(scratch);
    }
    Ok(())
}
