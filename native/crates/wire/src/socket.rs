//! A TCP socket that never blocks, with or without TLS.
//!
//! `queue` takes everything, and `flush` writes what the kernel takes. The caller queues nothing
//! more while the socket is blocked, which bounds the queue.
//! Invariants: only reads report a failure. So the last bytes of a peer that has gone are not lost.
//! With TLS, the output has plain bytes only while the kernel encrypts.

use crate::handshake::Handshake;
use crate::kernel::{KernelTls, hand_over};
use crate::records::{HEADER_BYTES, RECORD_BYTES, Records, SEALED_BYTES_MAX, Secrets};
use rustls::{AlertDescription, InvalidMessage};
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::ops::Range;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

/// One read takes at most this much. It fits into the second-level cache.
const INPUT_BYTES: usize = 256 * 1024;
/// Reads begin in the middle of a page. A large allocation begins 16 bytes into its page, and AMD
/// processors copy from the start of a page to there at a quarter of their speed.
/// The start of a record that the last read has cut lies before that.
const INPUT_BEGIN: usize = RECORD_BYTES + 2048 - 16;
const _: () = assert!(INPUT_BEGIN >= SEALED_BYTES_MAX);
/// Reads before others of the event loop get their turn.
const READS_PER_TURN: usize = 8;
/// Below this, a copy costs less than the notification of a zero-copy send.
const LENT_BYTES_MIN: usize = 128 * 1024;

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

enum Tls {
    None,
    Handshake(Box<Handshake>),
    Open(Box<Records>),
    /// Open, and the kernel encrypts.
    Kernel(Box<KernelTls>),
    /// Nothing is sent or delivered any more.
    Failed(rustls::Error),
}

/// What was received. Records are decrypted where they lie.
pub(crate) struct Input {
    bytes: Vec<u8>,
    unread: Range<usize>,
}

impl Input {
    pub fn new() -> Self {
        Self { bytes: vec![0; INPUT_BEGIN + INPUT_BYTES], unread: 0..0 }
    }
}

/// Output that the owner sends itself. It keeps the descriptor open until `close`.
pub(crate) struct Lent {
    stream: Option<Arc<TcpStream>>,
    bytes: Vec<u8>,
}

impl Lent {
    pub fn fd(&self) -> RawFd {
        self.stream.as_ref().map_or(-1, AsRawFd::as_raw_fd)
    }

    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub fn close(&mut self) {
        self.stream = None;
    }

    pub fn into_memory(self) -> Vec<u8> {
        self.bytes
    }
}

pub struct Socket {
    stream: Arc<TcpStream>,
    tls: Tls,
    peer_chain: Vec<Vec<u8>>,
    reads_left: usize,
    /// What waits to be written, from `written_bytes` on. Records are encrypted where they lie.
    output: Vec<u8>,
    written_bytes: usize,
    is_blocked: bool,
    is_lending: bool,
    /// Nothing is written until `take_back`.
    is_lent: bool,
    is_kernel_wanted: bool,
    kernel_refusal: Option<String>,
}

impl Socket {
    /// The stream must not block.
    pub fn new(stream: TcpStream, handshake: Option<Handshake>) -> Self {
        let mut output = Vec::new();
        let tls = handshake.map_or(Tls::None, |mut handshake| match handshake.advance(&mut output) {
            Ok(()) => Tls::Handshake(Box::new(handshake)),
            Err(error) => Tls::Failed(error),
        });
        Self {
            stream: Arc::new(stream),
            tls,
            peer_chain: Vec::new(),
            reads_left: 0,
            output,
            written_bytes: 0,
            is_blocked: false,
            is_lending: false,
            is_lent: false,
            is_kernel_wanted: false,
            kernel_refusal: None,
        }
    }

    /// The kernel is to encrypt after the handshake. Only if there is no `kernel_tls_obstacle`.
    pub fn with_kernel_tls(mut self, is_wanted: bool) -> Self {
        self.is_kernel_wanted = is_wanted;
        self
    }

    /// Why the kernel does not encrypt, although that was wanted.
    pub fn kernel_refusal(&self) -> Option<String> {
        self.kernel_refusal.clone()
    }

    pub fn fd(&self) -> RawFd {
        self.stream.as_raw_fd()
    }

    /// Also true after TLS has failed, so that such a session never opens.
    pub fn is_handshaking(&self) -> bool {
        matches!(self.tls, Tls::Handshake(_) | Tls::Failed(_))
    }

    /// The kernel did not take everything at the last `flush`.
    pub fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// It is blocked until the kernel reports it as writable.
    pub fn is_full(&self) -> bool {
        self.is_blocked && !self.is_lent
    }

    /// While this is on, large output blocks the socket, and waits for `lend`.
    pub fn set_lending(&mut self, is_lending: bool) {
        self.is_lending = is_lending;
    }

    /// Kernel TLS refuses zero-copy sends, and has to see each write.
    fn has_loan(&self) -> bool {
        let is_large = self.written_bytes == 0 && self.output.len() >= LENT_BYTES_MIN;
        self.is_lending && !self.is_lent && is_large && !matches!(self.tls, Tls::Kernel(_))
    }

    /// The owner sends the result, and then calls `take_back`. `memory` takes the next output.
    pub(crate) fn lend(&mut self, memory: impl FnOnce() -> Vec<u8>) -> Option<Lent> {
        let bytes = self.has_loan().then(|| std::mem::replace(&mut self.output, memory()))?;
        self.output.clear();
        (self.is_lent, self.is_blocked) = (true, true);
        Some(Lent { stream: Some(Arc::clone(&self.stream)), bytes })
    }

    /// The socket counts as writable then. It writes the rest itself, and finds out what is wrong.
    pub(crate) fn take_back(&mut self, lent: &Lent, sent_bytes: usize) {
        self.is_lent = false;
        self.is_lending &= sent_bytes > 0;
        if sent_bytes < lent.bytes.len() {
            (self.output, self.written_bytes) = ([&lent.bytes[..], &self.output].concat(), sent_bytes);
        }
    }

    /// The certificates of the peer in DER. It has proven that it has the key of the first one.
    pub fn peer_chain(&self) -> Vec<Vec<u8>> {
        self.peer_chain.clone()
    }

    /// As the kernel has measured it on received data. Zero if it does not know.
    pub(crate) fn round_trip(&self) -> Duration {
        // SAFETY: the structure has only numbers, and the kernel writes at most `size` bytes to it.
        let info = unsafe {
            let (mut info, mut size) = (std::mem::zeroed::<libc::tcp_info>(), size_of::<libc::tcp_info>() as libc::socklen_t);
            libc::getsockopt(self.fd(), libc::IPPROTO_TCP, libc::TCP_INFO, (&raw mut info).cast(), &mut size);
            info
        };
        Duration::from_micros(info.tcpi_rcv_rtt.into())
    }

    pub fn set_readable(&mut self) {
        self.reads_left = READS_PER_TURN;
    }

    pub fn queue(&mut self, pieces: &[IoSlice]) {
        let queued = match &mut self.tls {
            Tls::None | Tls::Kernel(_) => return pieces.iter().for_each(|piece| self.output.extend_from_slice(piece)),
            Tls::Open(records) => records.seal(pieces, &mut self.output),
            Tls::Handshake(_) => Err(rustls::Error::HandshakeNotComplete),
            Tls::Failed(_) => return,
        };
        if let Err(error) = queued {
            self.tls = Tls::Failed(error);
            self.break_off();
        }
    }

    pub fn flush(&mut self) {
        if self.is_lent || self.has_loan() {
            self.is_blocked = true;
            return;
        }
        while self.written_bytes < self.output.len() {
            let rest = &self.output[self.written_bytes..];
            let written = match &mut self.tls {
                Tls::Kernel(kernel) => kernel.write(&self.stream, rest),
                _ => (&*self.stream).write(rest),
            };
            match written.map_err(|error| error.kind()) {
                Ok(count) => self.written_bytes += count,
                Err(ErrorKind::Interrupted) => {}
                Err(ErrorKind::WouldBlock) => break,
                Err(_) => {
                    self.break_off();
                    break;
                }
            }
        }
        self.is_blocked = self.written_bytes < self.output.len();
        if !self.is_blocked {
            self.output.clear();
            self.written_bytes = 0;
            if let Tls::Kernel(kernel) = &mut self.tls {
                self.is_blocked = kernel.may_hold_back(&self.stream);
            }
        }
    }

    /// Frees the memory that large writes have needed.
    pub(crate) fn trim(&mut self) {
        self.output.shrink_to(RECORD_BYTES);
    }

    /// Makes the next read report the end. This fails only if the connection has ended already.
    fn break_off(&self) {
        let _ = self.stream.shutdown(Shutdown::Both);
    }

    /// Gives the next received bytes, at most those of one record. None: the socket has nothing
    /// more in this turn. No bytes: the call made progress, for example in the handshake.
    pub(crate) fn read<'a>(&mut self, input: &'a mut Input) -> Result<Option<&'a [u8]>, Failure> {
        loop {
            let was_handshaking = matches!(self.tls, Tls::Handshake(_));
            match self.take(&mut input.bytes[input.unread.clone()]) {
                Ok((0, _)) if self.fill(input)? => {}
                Ok((0, _)) => return Ok(None),
                Ok((count, content)) => {
                    let begin = input.unread.start;
                    input.unread.start += count;
                    return Ok(Some(&input.bytes[begin..][content]));
                }
                Err(error) => return Err(self.fail(error, was_handshaking)),
            }
        }
    }

    /// Returns how many bytes it has used, and where their content lies.
    fn take(&mut self, bytes: &mut [u8]) -> Result<(usize, Range<usize>), rustls::Error> {
        let place = |opened: Option<(usize, usize)>| opened.map_or((0, 0..0), |(count, data)| (count, HEADER_BYTES..HEADER_BYTES + data));
        match &mut self.tls {
            Tls::None => Ok((bytes.len().min(RECORD_BYTES), 0..bytes.len().min(RECORD_BYTES))),
            Tls::Open(records) => records.open(bytes).map(place),
            Tls::Kernel(kernel) => kernel.open(bytes).map(place),
            Tls::Failed(error) => Err(error.clone()),
            Tls::Handshake(_) if bytes.is_empty() => Ok((0, 0..0)),
            Tls::Handshake(handshake) => {
                let count = handshake.push(bytes, &mut self.output)?;
                if handshake.is_complete()
                    && let Tls::Handshake(handshake) = std::mem::replace(&mut self.tls, Tls::Failed(rustls::Error::HandshakeNotComplete))
                {
                    let (records, chain, secrets) = handshake.finish()?;
                    (self.tls, self.peer_chain) = (self.choose_sender(records, &secrets), chain);
                }
                Ok((count, 0..0))
            }
        }
    }

    /// Either the records or the kernel use the key, and never both.
    fn choose_sender(&mut self, records: Records, secrets: &Secrets) -> Tls {
        if self.is_kernel_wanted {
            // The kernel would encrypt the end of the handshake a second time.
            self.flush();
            // A write has failed if the socket has no peer any more.
            let full = || self.stream.peer_addr().ok().map(|_| "the socket was full at the end of the handshake".to_owned());
            match if self.is_blocked { Err(full()) } else { hand_over(&self.stream, secrets) } {
                Ok(handed) => return Tls::Kernel(Box::new(KernelTls::new(records, handed))),
                Err(refusal) => self.kernel_refusal = refusal,
            }
        }
        Tls::Open(Box::new(records))
    }

    fn fail(&mut self, error: rustls::Error, was_handshaking: bool) -> Failure {
        match std::mem::replace(&mut self.tls, Tls::Failed(error.clone())) {
            Tls::Open(mut records) => records.seal_alert(&error, &mut self.output),
            Tls::Kernel(kernel) => {
                // Nothing counts the records from now on, and the key may be an old one.
                (self.output, self.written_bytes) = (Vec::new(), 0);
                kernel.send_alert(&self.stream, &error);
            }
            _ => {}
        }
        // The alert tells the peer what was wrong.
        self.flush();
        match error {
            rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) if was_handshaking => Failure::NotTls,
            rustls::Error::AlertReceived(AlertDescription::CloseNotify) if !was_handshaking => Failure::Ended,
            other => Failure::Tls(other.to_string()),
        }
    }

    /// What is unread is less than a record.
    fn fill(&mut self, input: &mut Input) -> Result<bool, Failure> {
        while self.reads_left > 0 {
            let begin = INPUT_BEGIN - input.unread.len();
            input.bytes.copy_within(input.unread.clone(), begin);
            input.unread = begin..INPUT_BEGIN;
            match (&*self.stream).read(&mut input.bytes[INPUT_BEGIN..]) {
                Ok(0) => return Err(Failure::Ended),
                Ok(count) => {
                    // A read that does not fill the buffer has taken all there was.
                    self.reads_left = if count < INPUT_BYTES { 0 } else { self.reads_left - 1 };
                    input.unread.end += count;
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

impl Drop for Socket {
    /// A send of the owner must not wait for a peer that does not read.
    fn drop(&mut self) {
        if self.is_lent {
            self.break_off();
        }
    }
}

fn failure_of(error: io::Error) -> Failure {
    error.raw_os_error().map_or_else(|| Failure::Tls(error.to_string()), Failure::Errno)
}

#[cfg(test)]
#[path = "kernel_tests.rs"]
mod kernel_tests;
