//! What nghttp2 calls while a session sends or receives. No callback reaches JavaScript.
//!
//! Safety of all callbacks: `user` is the `Call` that the session has set for the running call of
//! nghttp2. The other pointers are valid for their lengths, as nghttp2 documents.

use crate::nghttp2::*;
use crate::records::RECORD_BYTES;
use crate::state::{Event, State};
use std::ffi::{c_int, c_void};
use std::io::IoSlice;
use std::{ptr, slice};

/// A DATA frame fills whole records. It is encrypted and written while it is in the cache.
const FRAME_BYTES: usize = 16 * RECORD_BYTES - FRAME_HEADER_BYTES;
/// A peer that sends a larger block of headers loses its connection.
const HEADERS_BYTES_MAX: usize = 32 * 1024;

pub const BODY: DataProvider = DataProvider { source: ptr::null_mut(), read: plan_data };

/// The context of one call of nghttp2.
pub struct Call<'a, 'b> {
    pub state: &'a mut State,
    /// The stream that `pieces` are for.
    pub id: i32,
    /// What is still to be sent.
    pub pieces: &'a mut [IoSlice<'b>],
}

/// A new session of nghttp2 with these callbacks, which the caller owns.
pub fn open(is_server: bool) -> Handle {
    let (mut session, mut callbacks, mut option) = (ptr::null_mut(), ptr::null_mut(), ptr::null_mut());
    let new = if is_server { nghttp2_session_server_new2 } else { nghttp2_session_client_new2 };
    // SAFETY: each object is used between its creation and its deletion. The session copies both.
    unsafe {
        assert!(nghttp2_session_callbacks_new(&mut callbacks) == 0 && nghttp2_option_new(&mut option) == 0, "out of memory");
        nghttp2_session_callbacks_set_send_callback2(callbacks, send);
        nghttp2_session_callbacks_set_send_data_callback(callbacks, send_data);
        nghttp2_session_callbacks_set_data_source_read_length_callback2(callbacks, frame_length);
        nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
        nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_close);
        nghttp2_option_set_no_auto_window_update(option, 1);
        assert!(new(&mut session, callbacks, ptr::null_mut(), option) == 0, "out of memory");
        nghttp2_session_callbacks_del(callbacks);
        nghttp2_option_del(option);
    }
    session
}

unsafe extern "C" fn send(_: Handle, bytes: *const u8, length: usize, _: c_int, user: User) -> isize {
    // SAFETY: see the head of the file.
    let (call, bytes) = unsafe { (&mut *user.cast::<Call>(), slice::from_raw_parts(bytes, length)) };
    call.state.socket.queue(&[IoSlice::new(bytes)]);
    length as isize
}

/// nghttp2 reduces the result to what the peer allows.
extern "C" fn frame_length(_: Handle, _: u8, _: i32, _: i32, _: i32, _: u32, _: User) -> isize {
    FRAME_BYTES as isize
}

/// Decides the length of the next DATA frame. `send_data` follows in the same call of nghttp2.
unsafe extern "C" fn plan_data(
    session: Handle,
    id: i32,
    _: *mut u8,
    length_max: usize,
    flags: *mut u32,
    _: *mut c_void,
    user: User,
) -> isize {
    // SAFETY: see the head of the file.
    let (call, flags) = unsafe { (&mut *user.cast::<Call>(), &mut *flags) };
    if call.id == id && !call.pieces.is_empty() && !call.state.socket.is_blocked() {
        *flags |= DATA_NO_COPY;
        return length_max.min(call.pieces.iter().map(|piece| piece.len()).sum()) as isize;
    }
    let Some(text) = call.state.streams.get_mut(&id).and_then(|stream| stream.trailers.take()) else { return ERR_DEFERRED as isize };
    let trailers = headers_of(&text);
    *flags |= DATA_EOF;
    // SAFETY: nghttp2 allows this call here, and copies the headers.
    if !trailers.is_empty() && unsafe { nghttp2_submit_trailer(session, id, trailers.as_ptr(), trailers.len()) } == 0 {
        *flags |= DATA_NO_END_STREAM;
    }
    0
}

unsafe extern "C" fn send_data(_: Handle, _: *const Frame, header: *const u8, length: usize, _: *mut c_void, user: User) -> c_int {
    // SAFETY: see the head of the file.
    let (call, header) = unsafe { (&mut *user.cast::<Call>(), slice::from_raw_parts(header, FRAME_HEADER_BYTES)) };
    let mut left = length;
    let content = call.pieces.iter().map_while(|piece| {
        let count = (left > 0).then_some(piece.len().min(left))?;
        left -= count;
        Some(IoSlice::new(&piece[..count]))
    });
    let frame: Vec<_> = std::iter::once(IoSlice::new(header)).chain(content).collect();
    if left > 0 {
        return ERR_CALLBACK_FAILURE;
    }
    call.state.socket.queue(&frame);
    IoSlice::advance_slices(&mut call.pieces, length);
    // A short rest shares the system call of this frame.
    if call.pieces.iter().map(|piece| piece.len()).sum::<usize>() > 2 * RECORD_BYTES {
        call.state.socket.flush();
    }
    0
}

unsafe extern "C" fn on_begin_headers(_: Handle, _: *const Frame, user: User) -> c_int {
    // SAFETY: see the head of the file.
    unsafe { &mut *user.cast::<Call>() }.state.headers.clear();
    0
}

/// nghttp2 has rejected names and values with line breaks.
unsafe extern "C" fn on_header(
    _: Handle,
    _: *const Frame,
    name: *const u8,
    name_length: usize,
    value: *const u8,
    value_length: usize,
    _: u8,
    user: User,
) -> c_int {
    // SAFETY: see the head of the file.
    let (call, lines) =
        unsafe { (&mut *user.cast::<Call>(), [slice::from_raw_parts(name, name_length), slice::from_raw_parts(value, value_length)]) };
    for line in lines {
        call.state.headers.extend_from_slice(line);
        call.state.headers.push(b'\n');
    }
    if call.state.headers.len() > HEADERS_BYTES_MAX { ERR_CALLBACK_FAILURE } else { 0 }
}

unsafe extern "C" fn on_frame(_: Handle, frame: *const Frame, user: User) -> c_int {
    // SAFETY: see the head of the file.
    let (Call { state, .. }, frame) = unsafe { (&mut *user.cast::<Call>(), &*frame) };
    let id = frame.stream_id;
    match frame.kind {
        HEADERS => {
            state.streams.entry(id).or_default();
            state.events.push_back(Event::Headers { id, text: String::from_utf8_lossy(&state.headers).into_owned() });
        }
        SETTINGS | WINDOW_UPDATE => state.announce_room(),
        PING if frame.flags & FLAG_ACK != 0 => state.events.push_back(Event::Pong),
        GOAWAY => state.events.push_back(Event::GoingAway),
        _ => {}
    }
    if matches!(frame.kind, DATA | HEADERS)
        && frame.flags & FLAG_END_STREAM != 0
        && let Some(stream) = state.streams.get_mut(&id)
    {
        stream.is_end_due = true;
    }
    0
}

unsafe extern "C" fn on_data(_: Handle, _: u8, id: i32, bytes: *const u8, length: usize, user: User) -> c_int {
    // SAFETY: see the head of the file.
    let (call, bytes) = unsafe { (&mut *user.cast::<Call>(), slice::from_raw_parts(bytes, length)) };
    if let Some(stream) = call.state.streams.get_mut(&id) {
        match &mut stream.sieve {
            Some(sieve) => sieve.push(bytes, &mut stream.inbox),
            None => stream.inbox.push(bytes),
        }
    }
    0
}

unsafe extern "C" fn on_close(_: Handle, id: i32, code: u32, user: User) -> c_int {
    // SAFETY: see the head of the file.
    if let Some(stream) = unsafe { &mut *user.cast::<Call>() }.state.streams.get_mut(&id) {
        stream.close_code = Some(code);
    }
    0
}
