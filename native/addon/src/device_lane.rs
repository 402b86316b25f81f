//! Binding of the lanes of cfs-uring. TypeScript owns the descriptor.

// Only JavaScript calls these functions.
#![cfg_attr(test, allow(dead_code))]

use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::fs::File;
use std::mem::ManuallyDrop;
use std::os::fd::FromRawFd;

pub struct LaneTask {
    fd: i32,
    is_rested: bool,
    has_ring: bool,
}

impl Task for LaneTask {
    type Output = ();
    type JsValue = ();

    fn compute(&mut self) -> Result<()> {
        if self.fd < 0 {
            return Err(Error::new(Status::InvalidArg, format!("{} is no descriptor", self.fd)));
        }
        // SAFETY: TypeScript keeps the descriptor open until the task ends. This never closes it.
        let device = ManuallyDrop::new(unsafe { File::from_raw_fd(self.fd) });
        cfs_uring::open_lane(&device, self.is_rested, self.has_ring);
        Ok(())
    }

    fn resolve(&mut self, _env: Env, (): ()) -> Result<()> {
        Ok(())
    }
}

#[napi(object)]
pub struct LaneProblems {
    pub passthrough: Option<String>,
    pub streams: Option<String>,
}

#[napi]
pub fn lane_open(fd: i32, is_rested: bool, has_ring: bool) -> AsyncTask<LaneTask> {
    AsyncTask::new(LaneTask { fd, is_rested, has_ring })
}

#[napi]
pub fn lane_problems(fd: i32) -> Option<LaneProblems> {
    cfs_uring::lane_problems(fd).map(|problems| LaneProblems { passthrough: problems.passthrough, streams: problems.streams })
}

#[napi]
pub fn lane_forget(fd: i32) {
    cfs_uring::forget_lane(fd);
}
