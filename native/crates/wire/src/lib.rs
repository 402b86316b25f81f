//! Connections between machines: HTTP/2 over TLS 1.3 on a socket that never blocks.
//!
//! The crate has no thread and no timer. Its owner reports when the socket is ready, and asks the
//! session for events. rustls makes the handshake, and nghttp2 implements HTTP/2 (docs/adr/0009).
//! The node binary provides nghttp2, so the tests of sessions are in packages/rpc.

mod callbacks;
mod handshake;
mod inbox;
mod kernel;
mod nghttp2;
mod records;
mod sends;
mod session;
mod sieve;
mod socket;
mod state;
mod tls;
mod window;

pub use handshake::Handshake;
pub use kernel::kernel_tls_obstacle;
pub use sends::{Sends, Sockets};
pub use session::{Session, Settings};
pub use sieve::{Catcher, Request, Verdict, message_start, push_varint};
pub use socket::{Failure, Socket};
pub use state::Event;
pub use tls::{Credentials, tls_client, tls_server};
pub use window::set_window_budget;
