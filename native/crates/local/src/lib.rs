//! Stream sockets between processes of one machine (unix(7), abstract names): listening,
//! connecting, and reads and writes that never block.
//!
//! And memory that outlives the process which fills it, and a UDP socket that answers from the
//! address that was asked.
//!
//! Mechanism only: what the bytes mean is decided in TypeScript. No Node-API, so that `cargo test`
//! covers it.

mod datagram;
mod name;
mod shared;
mod stream;

pub use datagram::{DatagramSocket, Route};
pub use name::{accept, connect, listen, peer_uid, set_send_buffer};
pub use shared::SharedFile;
pub use stream::{Stream, VIEWS_MAX};
