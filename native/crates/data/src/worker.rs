//! One data thread: it runs computations, and takes turns on its links.
//!
//! Invariant: a session has no target when the transfers of its link are dropped.

use crate::fetch::KnownChecksums;
use crate::link::Link;
use crate::mailbox::{LETTERS, Letter, Mailbox, READABLE, WRITABLE};
use crate::transfers::Transfers;
use cfs_wire::{Event, Failure, Session};
use std::collections::BTreeMap;
use std::io;
use std::ptr::NonNull;
use std::sync::Arc;

/// It takes what is left of a TLS record behind the end of a payload.
const SCRATCH_BYTES: usize = 32 << 10;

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
    links: BTreeMap<u32, Served>,
    scratch: Vec<u8>,
    mailbox: Arc<Mailbox>,
    known: Arc<KnownChecksums>,
}

impl Worker {
    pub fn new(mailbox: Arc<Mailbox>, known: Arc<KnownChecksums>) -> Self {
        Self { links: BTreeMap::new(), scratch: vec![0; SCRATCH_BYTES], mailbox, known }
    }

    pub fn run(mut self) -> io::Result<()> {
        let mut events = [libc::epoll_event { events: 0, u64: 0 }; 64];
        // The links that get a turn, with the events of their sockets.
        let mut due = BTreeMap::<u32, u32>::new();
        let mut computations = Vec::new();
        loop {
            let count = self.mailbox.wait(&mut events)?;
            for &libc::epoll_event { events, u64: token } in &events[..count] {
                if token != LETTERS {
                    *due.entry(token as u32).or_default() |= events;
                    continue;
                }
                for letter in self.mailbox.take_letters() {
                    let number = match letter {
                        Letter::End => return Ok(()),
                        Letter::Run(work, load) => {
                            computations.push((work, load));
                            continue;
                        }
                        Letter::Touched(number) => number,
                        Letter::Adopt(link) => {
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
                    due.entry(number).or_default();
                }
            }
            // Requests leave first, so that the nodes work while this thread does.
            due.retain(|&number, &mut events| {
                if events == 0 {
                    self.turn(number, 0);
                }
                events != 0
            });
            for (work, _load) in computations.drain(..) {
                work();
            }
            while let Some((number, events)) = due.pop_first() {
                self.turn(number, events);
            }
        }
    }

    fn turn(&mut self, number: u32, events: u32) {
        let Some(Served { link, transfers }) = self.links.get_mut(&number) else { return };
        let mut guard = link.lock();
        if let Some(driven) = guard.as_mut() {
            // An error of the socket shows at the next read.
            driven.session.ready(events & !WRITABLE != 0, events & WRITABLE != 0);
            let watched = pump(&mut driven.session, link, transfers, &mut self.scratch, &self.known).and_then(|()| {
                let events = READABLE | if driven.session.socket().is_blocked() { WRITABLE } else { 0 };
                link.watch(driven, events).map_err(|error| Failure::Errno(error.raw_os_error().unwrap_or(libc::EIO)))
            });
            let Err(failure) = watched else { return };
            link.drop_session(&mut guard);
            link.pass_on(Event::Lost(failure));
        }
        drop(guard);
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
