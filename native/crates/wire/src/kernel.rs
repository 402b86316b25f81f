//! Kernel TLS: Linux encrypts what a socket sends (docs/adr/0144). records.rs opens what comes.
//!
//! Invariants: a `KernelTls` exists only for a socket whose kernel has taken the key, and only the
//! kernel uses a sending key from then on. A key is replaced before its limit. Nothing follows a
//! KeyUpdate unless the kernel has taken the next key.

use crate::records::{ALERT, HANDSHAKE, OWN_KEY_UPDATE, RECORDS_PER_KEY, Records, Secrets, alert_of};
use rustls::{ConnectionTrafficSecrets, Error};
use std::ffi::c_int;
use std::io::{self, ErrorKind, IoSlice, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::AsRawFd;

const MODULES_PATH: &str = "/proc/sys/net/ipv4/tcp_available_ulp";

/// Why this machine cannot use kernel TLS. It tries two keys on a connection to itself.
///
/// The kernel never gives a socket back. So one that cannot replace a key must get no socket.
pub fn kernel_tls_obstacle() -> Option<String> {
    // An attempt would load the module for root, but not for a server.
    if std::fs::read_to_string(MODULES_PATH).is_ok_and(|names| !names.split_whitespace().any(|name| name == "tls")) {
        return Some("the kernel module tls is not loaded".to_owned());
    }
    let pair = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|server| Ok((TcpStream::connect(server.local_addr()?)?, server)));
    let (stream, _server) = match pair {
        Ok(pair) => pair,
        Err(error) => return Some(format!("a trial connection on the loopback interface has failed: {error}")),
    };
    let key = |byte| KernelKey::new(libc::TLS_CIPHER_AES_GCM_128, &[byte; 16], &[byte; 12], 0);
    if let Err(error) = key(1).begin(&stream) {
        return Some(explain(&error));
    }
    key(2).set(&stream).err().map(|error| format!("the kernel cannot replace a key, which needs Linux 6.14: {error}"))
}

fn explain(error: &io::Error) -> String {
    format!("the kernel refuses TLS 1.3 on a socket: {error}")
}

/// `tls12_crypto_info_aes_gcm_128` or `_256` of linux/tls.h, which also serve TLS 1.3.
///
///   | version u16 | cipher u16 | end of the IV 8 | key | start of the IV 4 | sequence u64 BE |
struct KernelKey(Vec<u8>);

impl KernelKey {
    fn new(cipher: u16, key: &[u8], iv: &[u8], sequence: u64) -> Self {
        Self([&libc::TLS_1_3_VERSION.to_ne_bytes(), &cipher.to_ne_bytes(), &iv[4..], key, &iv[..4], &sequence.to_be_bytes()].concat())
    }

    /// Cards have no other cipher.
    fn of((sequence, secrets): &Secrets) -> io::Result<Self> {
        let (cipher, key, iv) = match secrets {
            ConnectionTrafficSecrets::Aes128Gcm { key, iv } => (libc::TLS_CIPHER_AES_GCM_128, key, iv),
            ConnectionTrafficSecrets::Aes256Gcm { key, iv } => (libc::TLS_CIPHER_AES_GCM_256, key, iv),
            _ => return Err(io::Error::other("the peer has chosen another cipher than AES-GCM")),
        };
        Ok(Self::new(cipher, key.as_ref(), iv.as_ref(), *sequence))
    }

    /// After an error the socket sends its bytes unchanged, as before.
    fn begin(&self, stream: &TcpStream) -> io::Result<()> {
        set_option(stream, libc::IPPROTO_TCP, libc::TCP_ULP, b"tls").and_then(|()| self.set(stream))
    }

    fn set(&self, stream: &TcpStream) -> io::Result<()> {
        set_option(stream, libc::SOL_TLS, libc::TLS_TX, &self.0)
    }
}

/// The proof that the kernel encrypts for a socket.
pub(crate) struct Handed {
    key_bytes: usize,
}

/// All earlier bytes must be written. An error has the reason, unless the peer has gone.
pub(crate) fn hand_over(stream: &TcpStream, secrets: &Secrets) -> Result<Handed, Option<String>> {
    let key = KernelKey::of(secrets).map_err(|error| error.to_string())?;
    key.begin(stream).map_err(|error| (error.kind() != ErrorKind::NotConnected).then(|| explain(&error)))?;
    Ok(Handed { key_bytes: key.0.len() })
}

pub(crate) struct KernelTls {
    /// They seal nothing any more.
    records: Records,
    handed: Handed,
    /// Tests lower it.
    pub records_max: u64,
    /// So much may be written before the next look at the kernel's count of records.
    credit_bytes: usize,
    /// What the kernel has not taken yet of a KeyUpdate.
    update: &'static [u8],
    /// Since the socket was last seen writable.
    has_written: bool,
    failure: Option<Error>,
}

impl KernelTls {
    pub fn new(records: Records, handed: Handed) -> Self {
        Self { records, handed, records_max: RECORDS_PER_KEY, credit_bytes: 0, update: &[], has_written: false, failure: None }
    }

    pub fn open(&mut self, bytes: &mut [u8]) -> Result<Option<(usize, usize)>, Error> {
        self.failure.clone().map_or_else(|| self.records.open(bytes), Err)
    }

    /// Takes plain bytes, and answers as the socket does.
    ///
    /// The kernel decides where records end, but each has at least one byte. So a key that was
    /// below half of its limit at the last look stays below the limit for the bytes of the credit.
    pub fn write(&mut self, mut stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
        if self.failure.is_some() {
            return Err(ErrorKind::BrokenPipe.into());
        }
        self.has_written = true;
        if self.update.is_empty() && (self.records.is_update_due() || self.credit_bytes == 0) {
            let is_due = self.records.is_update_due() || self.sequence(stream).map_err(|error| self.fail(error))? >= self.records_max / 2;
            self.update = if is_due { &OWN_KEY_UPDATE } else { &[] };
            self.credit_bytes = (self.records_max / 4) as usize;
        }
        while !self.update.is_empty() {
            self.update = &self.update[send_record(stream, HANDSHAKE, self.update)?..];
            if self.update.is_empty() {
                self.replace_key(stream).map_err(|error| self.fail(error))?;
            }
        }
        let count = stream.write(&bytes[..bytes.len().min(self.credit_bytes)])?;
        self.credit_bytes -= count;
        Ok(count)
    }

    /// The kernel takes a record for which a full socket has no room, and drops it at a close. So
    /// the socket counts as blocked until it is writable.
    pub fn may_hold_back(&mut self, stream: &TcpStream) -> bool {
        let mut wanted = libc::pollfd { fd: stream.as_raw_fd(), events: libc::POLLOUT, revents: 0 };
        // SAFETY: the kernel writes to this one structure only.
        self.has_written = self.has_written && unsafe { libc::poll(&mut wanted, 1, 0) } != 1;
        self.has_written
    }

    /// Tells the peer why the connection ends, if the socket has room.
    pub fn send_alert(&self, stream: &TcpStream, error: &Error) {
        if let (Some(alert), None, []) = (alert_of(error), &self.failure, self.update) {
            // The connection ends in any case.
            let _ = send_record(stream, ALERT, &alert);
        }
    }

    /// The records that the kernel has made with the current key.
    pub fn sequence(&self, stream: &TcpStream) -> io::Result<u64> {
        let (mut key, mut size) = (vec![0u8; self.handed.key_bytes], self.handed.key_bytes as libc::socklen_t);
        // SAFETY: the kernel writes at most `size` bytes.
        checked(unsafe { libc::getsockopt(stream.as_raw_fd(), libc::SOL_TLS, libc::TLS_TX, key.as_mut_ptr().cast(), &mut size) } as isize)?;
        Ok(u64::from_be_bytes(*key.last_chunk().expect("a key ends with its sequence")))
    }

    fn replace_key(&mut self, stream: &TcpStream) -> io::Result<()> {
        KernelKey::of(&self.records.next_own_secrets().map_err(io::Error::other)?)?.set(stream)
    }

    /// The result is no error after which a caller would try again.
    fn fail(&mut self, error: io::Error) -> io::Error {
        self.failure = Some(Error::General(format!("the kernel cannot replace the key: {error}")));
        ErrorKind::BrokenPipe.into()
    }
}

/// Sends content of another type than data.
fn send_record(stream: &TcpStream, kind: u8, content: &[u8]) -> io::Result<usize> {
    #[repr(C)]
    struct Control(libc::cmsghdr, u8);
    let mut piece = IoSlice::new(content);
    // SAFETY: zeros are valid for both structures. An IoSlice has the layout of an iovec, and the
    // data of a control message follows its header. The kernel only reads them, during the call.
    checked(unsafe {
        let (mut message, mut control) = (std::mem::zeroed::<libc::msghdr>(), Control(std::mem::zeroed(), kind));
        (control.0.cmsg_level, control.0.cmsg_type, control.0.cmsg_len) =
            (libc::SOL_TLS, libc::TLS_SET_RECORD_TYPE, libc::CMSG_LEN(1) as _);
        (message.msg_iov, message.msg_iovlen) = ((&raw mut piece).cast(), 1);
        (message.msg_control, message.msg_controllen) = ((&raw mut control).cast(), size_of::<Control>() as _);
        libc::sendmsg(stream.as_raw_fd(), &message, libc::MSG_NOSIGNAL)
    })
}

pub(crate) fn set_option(socket: &impl AsRawFd, level: c_int, name: c_int, value: &[u8]) -> io::Result<()> {
    // SAFETY: the kernel reads the value during the call, and no more than its length.
    checked(unsafe { libc::setsockopt(socket.as_raw_fd(), level, name, value.as_ptr().cast(), value.len() as libc::socklen_t) } as isize)
        .map(drop)
}

fn checked(result: isize) -> io::Result<usize> {
    usize::try_from(result).map_err(|_| io::Error::last_os_error())
}
