//! Sockets that want kernel TLS, against rustls in user space. Some tests need the module tls, or
//! Linux 6.14. test/trust/kernel-tls.test.ts runs all of them on such kernels.

use super::*;
use crate::kernel::{kernel_tls_obstacle, set_option};
use crate::records::tests::{below, key_and_chain};
use crate::tls::{client_config, no_name, provider, server_config};
use crate::{Credentials, tls_client, tls_server};
use rustls::{ClientConnection, Connection, Error, ServerConnection};
use std::net::TcpListener;
use std::time::Instant;

#[derive(PartialEq, Debug)]
enum Kernel {
    NoModule,
    OneKey,
    Fit,
}

fn kernel() -> Kernel {
    match kernel_tls_obstacle() {
        None => Kernel::Fit,
        Some(reason) if reason.contains("cannot replace a key") => Kernel::OneKey,
        Some(_) => Kernel::NoModule,
    }
}

fn runs_on(kernels: &[Kernel]) -> bool {
    let is_right = kernels.contains(&kernel());
    if !is_right {
        println!("skipped: it needs one of the kernels {kernels:?}");
    }
    is_right
}

/// Our end: a client, or a server whose peer has one cipher.
#[derive(Clone, Copy)]
enum Role {
    Client,
    Server(usize),
}

const AES_ROLES: [Role; 3] = [Role::Client, Role::Server(0), Role::Server(1)];
const CHACHA: Role = Role::Server(2);

struct Peer {
    tls: Connection,
    stream: TcpStream,
    received: Vec<u8>,
    /// Why it reads no more.
    end: Option<Result<(), Error>>,
}

impl Peer {
    /// It reads a few KiB, so that the other end fills its socket.
    fn step(&mut self) {
        while self.tls.wants_write() && self.tls.write_tls(&mut self.stream).is_ok() {}
        match self.tls.read_tls(&mut self.stream) {
            _ if self.end.is_some() => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Ok(0) | Err(_) => self.end = Some(Ok(())),
            Ok(_) => self.end = self.tls.process_new_packets().err().map(Err),
        }
        // It ends with WouldBlock.
        let _ = self.tls.reader().read_to_end(&mut self.received);
    }
}

struct Pair {
    /// None once it is closed.
    socket: Option<Socket>,
    input: Input,
    received: Vec<u8>,
    failure: Option<Failure>,
    peer: Peer,
}

impl Pair {
    fn connect(role: Role, is_kernel_wanted: bool) -> Self {
        Self::connect_to(TcpListener::bind("127.0.0.1:0").unwrap(), role, is_kernel_wanted)
    }

    fn connect_to(listener: TcpListener, role: Role, is_kernel_wanted: bool) -> Self {
        let (key, chain) = key_and_chain();
        let credentials = Credentials { key: &key, chain: &chain };
        let (handshake, mut tls): (_, Connection) = match role {
            Role::Client => {
                (tls_client(Some(&credentials)), ServerConnection::new(Arc::new(server_config(&credentials).unwrap())).unwrap().into())
            }
            Role::Server(cipher) => {
                let mut one_cipher = provider().as_ref().clone();
                one_cipher.cipher_suites = vec![one_cipher.cipher_suites[cipher]];
                let config = Arc::new(client_config(None, Arc::new(one_cipher)).unwrap());
                (tls_server(&credentials), ClientConnection::new(config, no_name()).unwrap().into())
            }
        };
        tls.set_buffer_limit(None);
        let (own, stream) = (TcpStream::connect(listener.local_addr().unwrap()).unwrap(), listener.accept().unwrap().0);
        for end in [&own, &stream] {
            end.set_nonblocking(true).and_then(|()| end.set_nodelay(true)).unwrap();
        }
        set_option(&own, libc::SOL_SOCKET, libc::SO_SNDBUF, &20_000i32.to_ne_bytes()).unwrap();
        let socket = Some(Socket::new(own, Some(handshake.unwrap())).with_kernel_tls(is_kernel_wanted));
        let peer = Peer { tls, stream, received: Vec::new(), end: None };
        let mut pair = Self { socket, input: Input::new(), received: Vec::new(), failure: None, peer };
        pair.until(|pair| !pair.socket().is_handshaking() && !pair.peer.tls.is_handshaking());
        pair
    }

    fn socket(&mut self) -> &mut Socket {
        self.socket.as_mut().unwrap()
    }

    fn kernel(&mut self) -> Option<&mut KernelTls> {
        if let Tls::Kernel(kernel) = &mut self.socket().tls { Some(kernel) } else { None }
    }

    fn sequence(&mut self) -> u64 {
        let stream = Arc::clone(&self.socket().stream);
        self.kernel().unwrap().sequence(&stream).unwrap()
    }

    fn until(&mut self, mut is_done: impl FnMut(&mut Self) -> bool) {
        let begin = Instant::now();
        while !is_done(self) {
            assert!(begin.elapsed().as_secs() < 60, "it hangs; our end: {:?}, the peer: {:?}", self.failure, self.peer.end);
            self.peer.step();
            let Some(socket) = self.socket.as_mut().filter(|_| self.failure.is_none()) else { continue };
            socket.flush();
            socket.set_readable();
            while let Some(bytes) = socket.read(&mut self.input).unwrap_or_else(|failure| self.failure.replace(failure).and(None)) {
                self.received.extend(bytes);
            }
        }
    }

    fn send(&mut self, bytes: &[u8]) {
        self.socket().queue(&[IoSlice::new(bytes)]);
        self.socket().flush();
    }

    /// Both ends send the bytes at once. `meanwhile` runs when our socket has taken what fits.
    fn exchange(&mut self, bytes: &[u8], meanwhile: impl FnOnce(&mut Self)) {
        self.send(bytes);
        meanwhile(self);
        self.peer.tls.writer().write_all(bytes).unwrap();
        self.until(|pair| pair.peer.end.is_some() || pair.received.len().min(pair.peer.received.len()) >= bytes.len());
        assert_eq!(self.peer.end, None);
        assert!(std::mem::take(&mut self.received) == bytes && std::mem::take(&mut self.peer.received) == bytes);
    }

    fn exchange_all_sizes(&mut self) {
        for length in [1, 100, RECORD_BYTES, RECORD_BYTES + 1, LARGE_BYTES, 7] {
            self.exchange(&noise(length), |pair| assert!(length < LARGE_BYTES || pair.socket().is_full()));
        }
    }
}

/// More than the sockets hold.
const LARGE_BYTES: usize = 600_000;

fn noise(length: usize) -> Vec<u8> {
    let mut seed = length as u64;
    (0..length).map(|_| below(&mut seed, 256) as u8).collect()
}

#[test]
fn a_socket_that_the_kernel_does_not_take_goes_on_and_says_why() {
    println!("this kernel: {:?}", kernel());
    let mut cases = vec![(Role::Client, false, None), (CHACHA, true, Some("another cipher than AES-GCM"))];
    if kernel() == Kernel::NoModule {
        cases.extend(AES_ROLES.map(|role| (role, true, Some("the kernel refuses TLS 1.3"))));
    }
    for (role, is_wanted, reason) in cases {
        let mut pair = Pair::connect(role, is_wanted);
        // For root, the attempt loads a module that is installed.
        if pair.kernel().is_some() && reason.is_some_and(|reason| reason.contains("refuses")) {
            return println!("skipped: the kernel has loaded the module");
        }
        let refusal = pair.socket().kernel_refusal();
        assert!(pair.kernel().is_none() && refusal.is_some() == is_wanted);
        assert!(refusal.unwrap_or_default().contains(reason.unwrap_or_default()));
        pair.exchange_all_sizes();
    }
}

#[test]
fn the_kernel_sends_all_sizes_from_any_thread_and_lends_nothing() {
    for role in AES_ROLES.into_iter().filter(|_| runs_on(&[Kernel::OneKey, Kernel::Fit])) {
        let mut pair = Pair::connect(role, true);
        pair.exchange_all_sizes();
        assert!(pair.sequence() > (LARGE_BYTES / RECORD_BYTES) as u64);
        pair.socket().set_lending(true);
        let moved = move || pair.exchange(&noise(LARGE_BYTES), |pair| assert!(pair.socket().lend(Vec::new).is_none()));
        std::thread::spawn(moved).join().unwrap();
    }
}

#[test]
fn a_socket_that_is_not_blocked_loses_nothing_when_it_closes() {
    if !runs_on(&[Kernel::OneKey, Kernel::Fit]) {
        return;
    }
    for length in (4..10).map(|count| count * RECORD_BYTES) {
        // With a small window, TCP takes a record in several parts.
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        set_option(&listener, libc::SOL_SOCKET, libc::SO_RCVBUF, &4096i32.to_ne_bytes()).unwrap();
        let (mut pair, bytes) = (Pair::connect_to(listener, Role::Client, true), noise(length));
        pair.send(&bytes);
        pair.until(|pair| !pair.socket().is_blocked());
        pair.socket = None;
        pair.until(|pair| pair.peer.end.is_some());
        assert!(pair.peer.received == bytes, "{} of {length} bytes came", pair.peer.received.len());
    }
}

#[test]
fn alerts_go_both_ways() {
    if !runs_on(&[Kernel::OneKey, Kernel::Fit]) {
        return;
    }
    let mut pair = Pair::connect(Role::Client, true);
    pair.peer.stream.write_all(&[&[23, 3, 3, 0, 20][..], &[0; 20]].concat()).unwrap();
    pair.until(|pair| pair.peer.end.is_some());
    assert_eq!(pair.peer.end, Some(Err(Error::AlertReceived(AlertDescription::BadRecordMac))));
    let mut pair = Pair::connect(Role::Client, true);
    pair.peer.tls.send_close_notify();
    pair.until(|pair| pair.failure.is_some());
    assert!(matches!(pair.failure, Some(Failure::Ended)));
}

#[test]
fn the_peer_gets_a_new_key_also_from_a_full_socket() {
    for role in AES_ROLES.into_iter().filter(|_| runs_on(&[Kernel::Fit])) {
        let mut pair = Pair::connect(role, true);
        for length in [LARGE_BYTES, 1, LARGE_BYTES + 1, 50_000] {
            pair.exchange(&noise(length), |pair| pair.peer.tls.refresh_traffic_keys().unwrap());
        }
        pair.exchange(b"x", |_| {});
        assert_eq!(pair.sequence(), 1);
    }
}

#[test]
fn a_key_is_replaced_before_its_limit() {
    for role in AES_ROLES.into_iter().filter(|_| runs_on(&[Kernel::Fit])) {
        let (mut pair, mut seed) = (Pair::connect(role, true), 1);
        pair.kernel().unwrap().records_max = 64;
        for round in 0..300 {
            pair.exchange(&noise(if round < 200 { 1 } else { 1 + below(&mut seed, 100) }), |_| {});
            assert!(pair.sequence() < 64);
        }
    }
}

/// The product gives such a kernel no socket. It stands for any kernel that refuses a key.
#[test]
fn nothing_follows_a_key_that_the_kernel_has_refused() {
    if !runs_on(&[Kernel::OneKey]) {
        return;
    }
    let mut pair = Pair::connect(Role::Client, true);
    pair.exchange(b"before", |pair| pair.peer.tls.refresh_traffic_keys().unwrap());
    pair.send(b"after");
    pair.until(|pair| pair.failure.is_some() && pair.peer.end.is_some());
    assert!(matches!(&pair.failure, Some(Failure::Tls(text)) if text.contains("cannot replace the key")));
    assert_eq!((&pair.peer.end, &pair.peer.received[..]), (&Some(Ok(())), &[][..]));
    assert!(pair.socket().output.is_empty());
}
