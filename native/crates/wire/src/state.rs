//! What a session knows about its streams, and the events that follow from it.
//!
//! Invariant: the events of a stream are Headers, Came, Ended and Closed, in this order. Trailers
//! may come before the last Came. A paused stream has no Came and no Ended.

use crate::inbox::Inbox;
use crate::sieve::Sieve;
use crate::socket::{Failure, Socket};
use std::collections::{BTreeMap, VecDeque};

pub enum Event {
    /// The handshake is complete. The owner judges the peer before it asks for the next event.
    Opened,
    /// A request, a response or trailers. The text has a line for each name and each value.
    Headers {
        id: i32,
        text: String,
    },
    Came {
        id: i32,
        target_bytes: usize,
        scratch_bytes: usize,
    },
    /// A write that was cut short may go on.
    Room {
        id: i32,
    },
    /// The peer has ended its direction.
    Ended {
        id: i32,
    },
    /// `lost_bytes` were received and not delivered.
    Closed {
        id: i32,
        code: u32,
        lost_bytes: usize,
    },
    Pong,
    GoingAway,
    /// This is the last event.
    Lost(Failure),
}

#[derive(Default)]
pub struct Stream {
    pub inbox: Inbox,
    pub sieve: Option<Sieve>,
    pub is_reading: bool,
    pub is_waiting_for_room: bool,
    /// The peer has ended its direction, and the owner does not know it yet.
    pub is_end_due: bool,
    /// Our direction ends with these trailers. An empty text means none.
    pub trailers: Option<String>,
    pub close_code: Option<u32>,
}

pub struct State {
    pub socket: Socket,
    pub streams: BTreeMap<i32, Stream>,
    /// The session reads the next record only when this is empty.
    pub events: VecDeque<Event>,
    /// The block of headers that is being received.
    pub headers: Vec<u8>,
}

impl State {
    pub fn new(socket: Socket) -> Self {
        Self { socket, streams: BTreeMap::new(), events: VecDeque::new(), headers: Vec::new() }
    }

    /// A window has grown, or the socket takes bytes again.
    pub fn announce_room(&mut self) {
        for (&id, stream) in &mut self.streams {
            if std::mem::take(&mut stream.is_waiting_for_room) {
                self.events.push_back(Event::Room { id });
            }
        }
    }

    pub fn has_event(&self) -> bool {
        !self.events.is_empty() || self.streams.values().any(Stream::has_event)
    }

    pub fn take_event(&mut self, scratch: &mut [u8]) -> Option<Event> {
        let event = self.events.pop_front().or_else(|| self.streams.iter_mut().find_map(|(&id, stream)| stream.take_event(id, scratch)))?;
        if let Event::Closed { id, .. } = event {
            self.streams.remove(&id);
        }
        Some(event)
    }
}

impl Stream {
    fn has_event(&self) -> bool {
        self.close_code.is_some() || (self.is_reading && (self.is_end_due || self.inbox.is_ready()))
    }

    fn take_event(&mut self, id: i32, scratch: &mut [u8]) -> Option<Event> {
        if self.is_reading {
            if let Some((target_bytes, scratch_bytes)) = self.inbox.take(scratch) {
                return Some(Event::Came { id, target_bytes, scratch_bytes });
            }
            if std::mem::take(&mut self.is_end_due) {
                return Some(Event::Ended { id });
            }
        }
        self.close_code.map(|code| Event::Closed { id, code, lost_bytes: self.inbox.held_bytes() })
    }
}
