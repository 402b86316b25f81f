//! A TCP socket that never blocks, with or without TLS.
//!
//! `queue` takes everything, and `flush` writes what the kernel takes. The caller queues nothing
//! more while the socket is blocked, which bounds the queue.
//! Invariant: only reads report a failure. So the last bytes of a peer that has gone are not lost.

use rustls::Connection;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::ops::Range;
use std::os::fd::{AsRawFd, RawFd};

/// One read takes at most this much. It fits into the second-level cache.
const INPUT_BYTES: usize = 256 * 1024;
/// Reads begin in the middle of a page. A large allocation begins 16 bytes into its page, and AMD
/// processors copy from the start of a page to there at a quarter of their speed.
const INPUT_BEGIN: usize = 2048 - 16;
/// The content of one TLS record, at most.
pub const RECORD_BYTES: usize = 16 * 1024;
/// Reads before others of the event loop get their turn.
const READS_PER_TURN: usize = 8;

/// Why a connection has ended.
#[derive(Debug)]
pub enum Failure {
    /// The peer has closed it, or both ends have finished.
    Ended,
    Errno(i32),
    /// The peer has sent something else than TLS records.
    NotTls,
    Tls(String),
    Http2(String),
    /// What a sieve has found wrong.
    Malformed(&'static str),
}

pub struct Socket {
    stream: TcpStream,
    tls: Option<Connection>,
    input: Vec<u8>,
    unread: Range<usize>,
    reads_left: usize,
    /// What waits to be written without TLS. rustls has a queue of its own.
    output: VecDeque<u8>,
    is_blocked: bool,
}

impl Socket {
    /// The stream must not block.
    pub fn new(stream: TcpStream, mut tls: Option<Connection>) -> Self {
        if let Some(tls) = &mut tls {
            tls.set_buffer_limit(None);
        }
        Self {
            stream,
            tls,
            input: vec![0; INPUT_BEGIN + INPUT_BYTES],
            unread: 0..0,
            reads_left: 0,
            output: VecDeque::new(),
            is_blocked: false,
        }
    }

    pub fn fd(&self) -> RawFd {
        self.stream.as_raw_fd()
    }

    pub fn is_handshaking(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.is_handshaking())
    }

    /// The kernel did not take everything at the last `flush`.
    pub fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// The certificates of the peer in DER. It has proven that it has the key of the first one.
    pub fn peer_chain(&self) -> Vec<Vec<u8>> {
        let chain = self.tls.as_ref().filter(|tls| !tls.is_handshaking()).and_then(|tls| tls.peer_certificates());
        chain.unwrap_or_default().iter().map(|certificate| certificate.to_vec()).collect()
    }

    pub fn set_readable(&mut self) {
        self.reads_left = READS_PER_TURN;
    }

    pub fn queue(&mut self, pieces: &[IoSlice]) {
        let queued = match &mut self.tls {
            Some(tls) => tls.writer().write_vectored(pieces),
            None => self.output.write_vectored(pieces),
        };
        if queued.ok() != Some(pieces.iter().map(|piece| piece.len()).sum()) {
            self.break_off();
        }
    }

    pub fn flush(&mut self) {
        self.is_blocked = loop {
            let written = match &mut self.tls {
                Some(tls) if tls.wants_write() => tls.write_tls(&mut self.stream),
                None if !self.output.is_empty() => {
                    self.stream.write(self.output.as_slices().0).inspect(|&count| drop(self.output.drain(..count)))
                }
                _ => break false,
            };
            match written.map_err(|error| error.kind()) {
                Ok(_) | Err(ErrorKind::Interrupted) => {}
                Err(ErrorKind::WouldBlock) => break true,
                Err(_) => {
                    self.break_off();
                    break true;
                }
            }
        };
    }

    /// Makes the next read report the end. This fails only if the connection has ended already.
    fn break_off(&self) {
        let _ = self.stream.shutdown(Shutdown::Both);
    }

    /// Gives the next received bytes. None: the socket has nothing more in this turn.
    /// Some(0): the call made progress, for example in the handshake.
    pub fn read(&mut self, record: &mut [u8]) -> Result<Option<usize>, Failure> {
        if let Some(tls) = &mut self.tls
            && !tls.wants_read()
            && let Ok(count) = tls.reader().read(record)
        {
            return if count == 0 { Err(Failure::Ended) } else { Ok(Some(count)) };
        }
        if self.unread.is_empty() && !self.fill()? {
            return Ok(None);
        }
        let mut source = &self.input[self.unread.clone()];
        let Some(tls) = &mut self.tls else {
            let count = source.read(record).map_err(failure_of)?;
            self.unread.start += count;
            return Ok(Some(count));
        };
        self.unread.start += tls.read_tls(&mut source).map_err(failure_of)?;
        let was_handshaking = tls.is_handshaking();
        let Err(error) = tls.process_new_packets() else { return Ok(Some(0)) };
        // The alert tells the peer what was wrong.
        self.flush();
        Err(match error {
            rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType) if was_handshaking => Failure::NotTls,
            other => Failure::Tls(other.to_string()),
        })
    }

    fn fill(&mut self) -> Result<bool, Failure> {
        while self.reads_left > 0 {
            match self.stream.read(&mut self.input[INPUT_BEGIN..]) {
                Ok(0) => return Err(Failure::Ended),
                Ok(count) => {
                    // A read that does not fill the buffer has taken all there was.
                    self.reads_left = if count < INPUT_BYTES { 0 } else { self.reads_left - 1 };
                    self.unread = INPUT_BEGIN..INPUT_BEGIN + count;
                    return Ok(true);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.reads_left = 0,
                Err(error) => return Err(failure_of(error)),
            }
        }
        Ok(false)
    }
}

fn failure_of(error: io::Error) -> Failure {
    error.raw_os_error().map_or_else(|| Failure::Tls(error.to_string()), Failure::Errno)
}
