//! The clock by which the kernel stamps files.

use crate::views::writable_bytes;
use napi::bindgen_prelude::{Error, Result, Status, Unknown};
use napi::{Env, JsValue};
use napi_derive::napi;

/// Fills a Uint8Array with two f64: the seconds since 1970 and the nanoseconds of
/// CLOCK_REALTIME_COARSE. It moves with the kernel's tick; reading it does not enter the kernel.
#[napi]
pub fn read_file_clock(env: Env, target: Unknown<'_>) -> Result<()> {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the out-pointer is a local.
    if unsafe { libc::clock_gettime(libc::CLOCK_REALTIME_COARSE, &mut now) } != 0 {
        return Err(Error::new(Status::GenericFailure, format!("clock_gettime: {}", std::io::Error::last_os_error())));
    }
    let (address, length) = writable_bytes(env.raw(), target.raw())?;
    if length != size_of::<[f64; 2]>() {
        return Err(Error::new(Status::InvalidArg, format!("a time has 16 bytes, not {length}")));
    }
    // SAFETY: the array has this length, and nothing else runs on its thread meanwhile.
    unsafe { address.cast::<[f64; 2]>().write_unaligned([now.tv_sec as f64, now.tv_nsec as f64]) };
    Ok(())
}
