//! One HTTP/2 connection of a client or a server.
//!
//! The owner calls `next_event` until nothing is left: after `ready`, and after every change but a
//! write. Requests for a stream that has closed are ignored, because its Closed event follows.
//! Invariant: no byte of HTTP/2 is sent or looked at before the owner has seen the Opened event.

use crate::callbacks::{self, BODY, Call};
use crate::nghttp2::*;
use crate::sieve::{Catcher, Request, Sieve};
use crate::socket::{Failure, Input, Socket};
use crate::state::{Event, State, Stream};
use crate::window::{BUDGET, Window};
use std::collections::VecDeque;
use std::ffi::{CStr, c_int};
use std::io::IoSlice;
use std::ptr::{self, NonNull};
use std::time::Instant;

pub struct Settings {
    pub is_server: bool,
    /// Credit returns in steps of half a window. So it is at least twice the largest target.
    pub stream_window_bytes: u32,
    pub session_window_bytes: i32,
    pub frame_bytes_max: u32,
    pub streams_max: u32,
}

pub struct Session {
    /// It is valid until `drop`.
    handle: Handle,
    state: State,
    input: Input,
    window: Window,
    /// The windows of a stream and of the session, before they grow.
    first_windows: (i32, i32),
    is_open: bool,
    /// The stream with a sieve. Its reader calls `receive` then, and `next_event` does not.
    sifted: Option<i32>,
    failure: Option<Failure>,
}

impl Session {
    pub fn new(socket: Socket, settings: &Settings) -> Self {
        let handle = callbacks::open(settings.is_server);
        let mut session = Self {
            handle,
            state: State::new(socket),
            input: Input::new(),
            window: Window::new(settings.stream_window_bytes as usize, &BUDGET),
            first_windows: (settings.stream_window_bytes as i32, settings.session_window_bytes),
            is_open: false,
            sifted: None,
            failure: None,
        };
        let entries = [
            Setting(ENABLE_PUSH, 0),
            Setting(MAX_CONCURRENT_STREAMS, settings.streams_max),
            Setting(INITIAL_WINDOW_SIZE, settings.stream_window_bytes),
            Setting(MAX_FRAME_SIZE, settings.frame_bytes_max),
        ];
        // SAFETY: the handle is valid, and nghttp2 copies the entries.
        unsafe {
            session.check(nghttp2_submit_settings(handle, 0, entries.as_ptr(), entries.len()));
            session.check(nghttp2_session_set_local_window_size(handle, 0, 0, settings.session_window_bytes));
        }
        session
    }

    pub fn socket(&self) -> &Socket {
        &self.state.socket
    }

    pub fn socket_mut(&mut self) -> &mut Socket {
        &mut self.state.socket
    }

    pub fn ready(&mut self, is_readable: bool, is_writable: bool) {
        if is_readable {
            self.state.socket.set_readable();
        }
        if is_writable {
            self.state.socket.flush();
            self.state.announce_room();
        }
    }

    /// Received bytes that have no target go to the start of `scratch`.
    pub fn next_event(&mut self, scratch: &mut [u8]) -> Option<Event> {
        let mut has_sent = false;
        loop {
            if let Some(event) = self.state.take_event(scratch) {
                self.give_credit(&event);
                return Some(event);
            }
            if let Some(failure) = self.failure.take() {
                return Some(Event::Lost(failure));
            }
            if !self.is_open && !self.state.socket.is_handshaking() {
                self.is_open = true;
                return Some(Event::Opened);
            }
            if has_sent {
                return self.is_over().then_some(Event::Lost(Failure::Ended));
            }
            if self.sifted.is_some() || !self.receive() {
                self.send(0, &mut []);
                has_sent = true;
            }
        }
    }

    /// Opens a stream and returns its number.
    pub fn request(&mut self, text: &str) -> i32 {
        let headers = headers_of(text);
        // SAFETY: the handle is valid, and nghttp2 copies the headers and the provider.
        let id = unsafe { nghttp2_submit_request2(self.handle, ptr::null(), headers.as_ptr(), headers.len(), &BODY, ptr::null_mut()) };
        self.check(id);
        self.state.streams.entry(id).or_default();
        id
    }

    pub fn respond(&mut self, id: i32, text: &str, has_body: bool) {
        let (headers, body) = (headers_of(text), BODY);
        // SAFETY: as in `request`.
        unsafe { nghttp2_submit_response2(self.handle, id, headers.as_ptr(), headers.len(), if has_body { &body } else { ptr::null() }) };
    }

    /// Returns how many bytes it has taken. If they are fewer than all, a Room event follows.
    pub fn write(&mut self, id: i32, pieces: &mut [IoSlice]) -> usize {
        let total: usize = pieces.iter().map(|piece| piece.len()).sum();
        let taken = self.try_write(id, pieces);
        if let Some(stream) = self.state.streams.get_mut(&id) {
            stream.is_waiting_for_room = taken < total;
        }
        taken
    }

    /// Like `write`, but no Room event follows.
    pub fn try_write(&mut self, id: i32, pieces: &mut [IoSlice]) -> usize {
        let total: usize = pieces.iter().map(|piece| piece.len()).sum();
        // SAFETY: the handle is valid.
        unsafe { nghttp2_session_resume_data(self.handle, id) };
        total - self.send(id, pieces)
    }

    pub fn announce_room(&mut self, id: i32) {
        self.state.events.push_back(Event::Room { id });
    }

    /// Puts a sieve before the inbox of a stream from which nothing was taken yet.
    pub fn sift(&mut self, id: i32) {
        self.sift_with(id, None);
    }

    /// The catcher is offered the payloads.
    pub fn sift_with(&mut self, id: i32, catcher: Option<Box<dyn Catcher>>) {
        self.sifted = Some(id);
        if let Some(Stream { inbox, sieve, .. }) = self.state.streams.get_mut(&id) {
            sieve.insert(Sieve::new(catcher)).push(&inbox.take_waiting(), inbox);
        }
    }

    /// Goes on with a payload that the catcher has made wait.
    pub fn offer_again(&mut self, id: i32) {
        if let Some(Stream { inbox, sieve: Some(sieve), .. }) = self.state.streams.get_mut(&id) {
            sieve.offer_again(inbox);
        }
    }

    /// What the sieve has taken out. None: the stream has closed.
    pub fn requests(&mut self, id: i32) -> Option<&mut VecDeque<Request>> {
        let stream = self.state.streams.get_mut(&id).filter(|stream| stream.close_code.is_none())?;
        stream.sieve.as_mut().map(|sieve| &mut sieve.requests)
    }

    /// The request comes with the bytes of the stream after all.
    pub fn give_back(&mut self, id: i32, head: &[u8]) {
        if let Some(Stream { inbox, sieve: Some(sieve), .. }) = self.state.streams.get_mut(&id) {
            sieve.give_back(head, inbox);
        }
    }

    /// Ends a turn of the reader of the sieve: the peer gets its credit, and all that waits.
    pub fn flush(&mut self) {
        if let Some(id) = self.sifted {
            self.consume(id, 0);
        }
        self.send(0, &mut []);
    }

    pub fn has_event(&self) -> bool {
        self.failure.is_some() || self.state.has_event() || self.is_over()
    }

    /// Ends the session. A Lost event follows.
    pub fn fail(&mut self, failure: Failure) {
        self.failure.get_or_insert(failure);
    }

    /// Ends our direction, with trailers unless the text is empty. No write may follow.
    pub fn finish(&mut self, id: i32, trailers: String) {
        if let Some(stream) = self.state.streams.get_mut(&id) {
            stream.trailers = Some(trailers);
            // SAFETY: the handle is valid.
            unsafe { nghttp2_session_resume_data(self.handle, id) };
        }
    }

    pub fn cancel(&mut self, id: i32) {
        // SAFETY: the handle is valid.
        unsafe { nghttp2_submit_rst_stream(self.handle, 0, id, CANCEL) };
    }

    /// A stream begins paused.
    pub fn set_reading(&mut self, id: i32, is_reading: bool) {
        if let Some(stream) = self.state.streams.get_mut(&id) {
            stream.is_reading = is_reading;
        }
    }

    /// Names the place for the next bytes of the stream. Bytes in the old target are dropped.
    ///
    /// # Safety
    /// The target stays writable until the next Came or Closed event of the stream, the next `aim`
    /// or the end of the session.
    pub unsafe fn aim(&mut self, id: i32, target: Option<NonNull<[u8]>>) {
        let Some(stream) = self.state.streams.get_mut(&id) else { return };
        let held_bytes = stream.inbox.held_bytes();
        // SAFETY: the caller's promise.
        unsafe { stream.inbox.aim(target) };
        let dropped_bytes = held_bytes - stream.inbox.held_bytes();
        self.consume(id, dropped_bytes);
    }

    /// Asks for a Pong event. Pings are regular, so each one also frees unused memory.
    pub fn ping(&mut self) {
        self.state.streams.values_mut().for_each(|stream| stream.inbox.trim());
        self.state.socket.trim();
        // SAFETY: the handle is valid.
        unsafe { nghttp2_submit_ping(self.handle, 0, ptr::null()) };
    }

    /// Accepts no more streams. The session ends when the open ones have closed.
    pub fn go_away(&mut self) {
        // SAFETY: the handle is valid.
        unsafe { nghttp2_submit_goaway(self.handle, 0, nghttp2_session_get_last_proc_stream_id(self.handle), 0, ptr::null(), 0) };
    }

    fn give_credit(&mut self, event: &Event) {
        let (id, count) = match *event {
            Event::Came { id, target_bytes, scratch_bytes } => (id, target_bytes + scratch_bytes),
            Event::Closed { id, lost_bytes, .. } => (id, lost_bytes),
            _ => return,
        };
        self.consume(id, count);
    }

    /// So many bytes have left the inbox of the stream.
    fn consume(&mut self, id: i32, mut count: usize) {
        if let Some(sieve) = self.state.streams.get_mut(&id).and_then(|stream| stream.sieve.as_mut()) {
            count = sieve.take_credit(count);
            self.failure = self.failure.take().or(sieve.failure.map(Failure::Malformed));
        }
        // SAFETY: the handle is valid.
        self.check(unsafe { nghttp2_session_consume(self.handle, id, count) });
        if self.window.count(count, || (Instant::now(), self.state.socket.round_trip())) {
            for (id, first) in [(id, self.first_windows.0), (0, self.first_windows.1)] {
                let size = first.saturating_add(self.window.extra_bytes as i32);
                // SAFETY: the handle is valid.
                self.check(unsafe { nghttp2_session_set_local_window_size(self.handle, 0, id, size) });
            }
        }
    }

    /// Takes one step. Returns false when the socket has nothing more in this turn.
    pub fn receive(&mut self) -> bool {
        match self.state.socket.read(&mut self.input) {
            Ok(None) => return false,
            Ok(Some([])) => {}
            Ok(Some(bytes)) => {
                let mut call = Call { state: &mut self.state, id: 0, pieces: &mut [] };
                // SAFETY: `call` outlives the callbacks, which do not touch the input.
                let result = unsafe {
                    nghttp2_session_set_user_data(self.handle, (&raw mut call).cast());
                    nghttp2_session_mem_recv2(self.handle, bytes.as_ptr(), bytes.len())
                };
                self.check(result as c_int);
            }
            Err(failure) => self.failure = Some(failure),
        }
        true
    }

    /// Sends waiting frames and the pieces. Returns how many bytes of the pieces are left.
    fn send(&mut self, id: i32, pieces: &mut [IoSlice]) -> usize {
        let mut call = Call { state: &mut self.state, id, pieces };
        let mut result = 0;
        if self.is_open && self.failure.is_none() && !call.state.socket.is_blocked() {
            // SAFETY: `call` outlives the callbacks.
            result = unsafe {
                nghttp2_session_set_user_data(self.handle, (&raw mut call).cast());
                nghttp2_session_send(self.handle)
            };
        }
        let left = call.pieces.iter().map(|piece| piece.len()).sum();
        // Only `ready` flushes a blocked socket, because it also wakes the writers.
        if !self.state.socket.is_blocked() {
            self.state.socket.flush();
        }
        self.check(result);
        left
    }

    fn is_over(&self) -> bool {
        // SAFETY: the handle is valid.
        !self.state.socket.is_blocked()
            && unsafe { nghttp2_session_want_read(self.handle) == 0 && nghttp2_session_want_write(self.handle) == 0 }
    }

    fn check(&mut self, result: c_int) {
        if result < 0 {
            // SAFETY: nghttp2 returns a static text for every number.
            let text = unsafe { CStr::from_ptr(nghttp2_strerror(result)) };
            self.failure.get_or_insert(Failure::Http2(text.to_string_lossy().into_owned()));
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // SAFETY: the handle is deleted once. nghttp2 calls no callback while it does that.
        unsafe { nghttp2_session_del(self.handle) };
    }
}
