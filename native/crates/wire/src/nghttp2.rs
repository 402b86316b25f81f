//! The functions of nghttp2 that sessions use. The node binary exports them, as it does libuv.
//!
//! Source: nghttp2.h of nghttp2 1.60 and later. Its ABI is stable within the major version.

use std::ffi::{c_char, c_int, c_void};

/// A session, a set of callbacks or a set of options.
pub type Handle = *mut c_void;
/// What nghttp2 passes to every callback.
pub type User = *mut c_void;

/// nghttp2_frame_hd, with which every frame begins.
#[repr(C)]
pub struct Frame {
    pub length: usize,
    pub stream_id: i32,
    pub kind: u8,
    pub flags: u8,
    reserved: u8,
}

/// nghttp2_nv
#[repr(C)]
pub struct Header {
    name: *const u8,
    value: *const u8,
    name_length: usize,
    value_length: usize,
    flags: u8,
}

/// The text has a line for each name and each value. The result points into it.
pub fn headers_of(text: &str) -> Vec<Header> {
    let mut lines = text.split('\n');
    std::iter::from_fn(|| lines.next().zip(lines.next()))
        .map(|(name, value)| Header {
            name: name.as_ptr(),
            value: value.as_ptr(),
            name_length: name.len(),
            value_length: value.len(),
            flags: 0,
        })
        .collect()
}

/// nghttp2_settings_entry
#[repr(C)]
pub struct Setting(pub i32, pub u32);

/// nghttp2_data_provider2
#[repr(C)]
pub struct DataProvider {
    pub source: *mut c_void,
    pub read: unsafe extern "C" fn(Handle, i32, *mut u8, usize, *mut u32, *mut c_void, User) -> isize,
}

pub const FRAME_HEADER_BYTES: usize = 9;

pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
pub const SETTINGS: u8 = 4;
pub const PING: u8 = 6;
pub const GOAWAY: u8 = 7;
pub const WINDOW_UPDATE: u8 = 8;

pub const FLAG_END_STREAM: u8 = 1;
pub const FLAG_ACK: u8 = 1;

pub const DATA_EOF: u32 = 1;
pub const DATA_NO_END_STREAM: u32 = 2;
pub const DATA_NO_COPY: u32 = 4;

pub const ENABLE_PUSH: i32 = 2;
pub const MAX_CONCURRENT_STREAMS: i32 = 3;
pub const INITIAL_WINDOW_SIZE: i32 = 4;
pub const MAX_FRAME_SIZE: i32 = 5;

pub const CANCEL: u32 = 8;

pub const ERR_DEFERRED: c_int = -508;
pub const ERR_CALLBACK_FAILURE: c_int = -902;

type Send = unsafe extern "C" fn(Handle, *const u8, usize, c_int, User) -> isize;
type SendData = unsafe extern "C" fn(Handle, *const Frame, *const u8, usize, *mut c_void, User) -> c_int;
type ReadLength = extern "C" fn(Handle, u8, i32, i32, i32, u32, User) -> isize;
type OnFrame = unsafe extern "C" fn(Handle, *const Frame, User) -> c_int;
type OnHeader = unsafe extern "C" fn(Handle, *const Frame, *const u8, usize, *const u8, usize, u8, User) -> c_int;
type OnData = unsafe extern "C" fn(Handle, u8, i32, *const u8, usize, User) -> c_int;
type OnClose = unsafe extern "C" fn(Handle, i32, u32, User) -> c_int;

unsafe extern "C" {
    pub fn nghttp2_session_callbacks_new(callbacks: *mut Handle) -> c_int;
    pub fn nghttp2_session_callbacks_del(callbacks: Handle);
    pub fn nghttp2_session_callbacks_set_send_callback2(callbacks: Handle, callback: Send);
    pub fn nghttp2_session_callbacks_set_send_data_callback(callbacks: Handle, callback: SendData);
    pub fn nghttp2_session_callbacks_set_data_source_read_length_callback2(callbacks: Handle, callback: ReadLength);
    pub fn nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks: Handle, callback: OnFrame);
    pub fn nghttp2_session_callbacks_set_on_header_callback(callbacks: Handle, callback: OnHeader);
    pub fn nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks: Handle, callback: OnFrame);
    pub fn nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks: Handle, callback: OnData);
    pub fn nghttp2_session_callbacks_set_on_stream_close_callback(callbacks: Handle, callback: OnClose);

    pub fn nghttp2_option_new(option: *mut Handle) -> c_int;
    pub fn nghttp2_option_del(option: Handle);
    pub fn nghttp2_option_set_no_auto_window_update(option: Handle, value: c_int);

    pub fn nghttp2_session_client_new2(session: *mut Handle, callbacks: Handle, user: User, option: Handle) -> c_int;
    pub fn nghttp2_session_server_new2(session: *mut Handle, callbacks: Handle, user: User, option: Handle) -> c_int;
    pub fn nghttp2_session_del(session: Handle);
    pub fn nghttp2_session_set_user_data(session: Handle, user: User);
    pub fn nghttp2_session_send(session: Handle) -> c_int;
    pub fn nghttp2_session_mem_recv2(session: Handle, input: *const u8, length: usize) -> isize;
    pub fn nghttp2_session_want_read(session: Handle) -> c_int;
    pub fn nghttp2_session_want_write(session: Handle) -> c_int;
    pub fn nghttp2_session_resume_data(session: Handle, stream_id: i32) -> c_int;
    pub fn nghttp2_session_consume(session: Handle, stream_id: i32, length: usize) -> c_int;
    pub fn nghttp2_session_set_local_window_size(session: Handle, flags: u8, stream_id: i32, size: i32) -> c_int;
    pub fn nghttp2_session_get_last_proc_stream_id(session: Handle) -> i32;

    pub fn nghttp2_submit_settings(session: Handle, flags: u8, settings: *const Setting, count: usize) -> c_int;
    pub fn nghttp2_submit_request2(
        session: Handle,
        priority: *const c_void,
        headers: *const Header,
        count: usize,
        body: *const DataProvider,
        user: User,
    ) -> i32;
    pub fn nghttp2_submit_response2(
        session: Handle,
        stream_id: i32,
        headers: *const Header,
        count: usize,
        body: *const DataProvider,
    ) -> c_int;
    pub fn nghttp2_submit_trailer(session: Handle, stream_id: i32, headers: *const Header, count: usize) -> c_int;
    pub fn nghttp2_submit_rst_stream(session: Handle, flags: u8, stream_id: i32, code: u32) -> c_int;
    pub fn nghttp2_submit_ping(session: Handle, flags: u8, content: *const u8) -> c_int;
    pub fn nghttp2_submit_goaway(session: Handle, flags: u8, last_stream_id: i32, code: u32, content: *const u8, length: usize) -> c_int;
    pub fn nghttp2_strerror(code: c_int) -> *const c_char;
}
