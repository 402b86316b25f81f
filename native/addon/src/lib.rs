//! The thin binding between Node-API and the crates: no rule and no algorithm lives here.

mod appends;
// Rust calls nothing in the modules with this condition, so a test build would find them unused.
#[cfg(not(test))]
mod awake;
#[cfg(not(test))]
mod bind;
#[cfg(not(test))]
mod cache;
#[cfg(not(test))]
mod clock;
mod data;
mod descriptor;
mod device_lane;
mod digest;
mod drive;
#[cfg(not(test))]
mod exit;
mod fabric;
#[cfg(not(test))]
mod files;
mod fuse;
#[cfg(not(test))]
mod gcm;
#[cfg(not(test))]
mod gss;
mod local;
#[cfg(not(test))]
mod loop_device;
#[cfg(not(test))]
mod memory;
#[cfg(not(test))]
mod netlink;
mod pack;
#[cfg(not(test))]
mod passing;
mod planned;
mod ring;
mod rocks;
mod sectors;
mod shared;
#[cfg(not(test))]
mod survey;
mod threads;
mod uv;
mod views;
mod watch;
mod wire;
