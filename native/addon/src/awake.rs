//! Lets a busy event loop poll for its next event before it sleeps.
//!
//! To wake a sleeping core takes longer than to answer a small request, above all in a virtual
//! machine. The loop yields its core between two polls. `Patience` stops the polling while events
//! are rare, or while other programs need the core.

use crate::uv::{self, UvLoop, UvPoll};
use cfs_fuse::Patience;
use napi::{Env, Error, Result};
use napi_derive::napi;
use std::ffi::c_int;
use std::time::{Duration, Instant};

unsafe extern "C" {
    fn uv_default_loop() -> *mut UvLoop;
    fn uv_backend_fd(event_loop: *const UvLoop) -> c_int;
    fn uv_backend_timeout(event_loop: *const UvLoop) -> c_int;
    fn uv_prepare_init(event_loop: *mut UvLoop, handle: *mut UvPoll) -> c_int;
    fn uv_prepare_start(handle: *mut UvPoll, callback: unsafe extern "C" fn(*mut UvPoll)) -> c_int;
}

struct Poller {
    epoll: c_int,
    duration: Duration,
    patience: Patience,
}

impl Poller {
    fn has_event(&self) -> bool {
        // SAFETY: the kernel reads and writes one struct pollfd.
        unsafe { libc::poll(&mut libc::pollfd { fd: self.epoll, events: libc::POLLIN, revents: 0 }, 1, 0) != 0 }
    }

    fn poll(&mut self) {
        let began = Instant::now();
        if self.patience.look_until(began).is_none() || self.has_event() {
            return;
        }
        let until = began + self.duration;
        loop {
            std::thread::yield_now();
            let (found, now) = (self.has_event(), Instant::now());
            if found || now > until {
                return self.patience.looked(found, until, now);
            }
        }
    }
}

/// # Safety
/// libuv calls this on the main thread, with the handle that `poll_before_sleep` made.
unsafe extern "C" fn before_sleep(handle: *mut UvPoll) {
    // SAFETY: the poller is never freed, and only this function uses it.
    unsafe {
        if uv_backend_timeout(uv_default_loop()) != 0 {
            (*uv::uv_handle_get_data(handle).cast::<Poller>()).poll();
        }
    }
}

/// Holds until the process ends. The loop of a worker could not end with this handle open.
#[napi]
pub fn poll_before_sleep(env: Env, micros: u32) -> Result<()> {
    let event_loop = env.get_uv_event_loop()?;
    let patience = Patience::new(std::thread::available_parallelism().map_or(1, usize::from));
    // SAFETY: the loop belongs to this thread. A uv_prepare_t is smaller than a uv_poll_t.
    unsafe {
        let handle = if event_loop == uv_default_loop() { uv::allocate() } else { std::ptr::null_mut() };
        if handle.is_null() {
            return Err(Error::from_reason("only the main thread can poll before it sleeps"));
        }
        let poller = Poller { epoll: uv_backend_fd(event_loop), duration: Duration::from_micros(micros.into()), patience };
        uv_prepare_init(event_loop, handle);
        uv::uv_handle_set_data(handle, Box::into_raw(Box::new(poller)).cast());
        uv_prepare_start(handle, before_sleep);
        uv::uv_unref(handle);
    }
    Ok(())
}
