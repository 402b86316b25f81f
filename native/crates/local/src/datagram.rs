//! A UDP socket that answers from the address that was asked (IP_PKTINFO in ip(7), IPV6_PKTINFO in
//! ipv6(7)). Otherwise the kernel chooses the source by its routes. On a machine with several
//! addresses, a connected client or a firewall then drops the answer.

use libc::{c_int, in_pktinfo, in6_pktinfo, iovec, msghdr, sockaddr_in, sockaddr_in6, sockaddr_storage, socklen_t};
use std::io::{Error, ErrorKind, Result};
use std::mem::{size_of, size_of_val, zeroed};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::os::fd::{AsRawFd, RawFd};

/// Who has sent a datagram, and to which address.
pub struct Route {
    peer: sockaddr_storage,
    peer_bytes: socklen_t,
    /// One control message with the local address, aligned as a `cmsghdr`.
    control: [u64; 8],
    control_bytes: usize,
}

impl Route {
    pub fn peer(&self) -> SocketAddr {
        if c_int::from(self.peer.ss_family) == libc::AF_INET6 {
            // SAFETY: a sockaddr_storage has the size and alignment of every address.
            let peer = unsafe { &*(&raw const self.peer).cast::<sockaddr_in6>() };
            return (IpAddr::from(peer.sin6_addr.s6_addr).to_canonical(), u16::from_be(peer.sin6_port)).into();
        }
        // SAFETY: as above.
        let peer = unsafe { &*(&raw const self.peer).cast::<sockaddr_in>() };
        (Ipv4Addr::from(u32::from_be(peer.sin_addr.s_addr)), u16::from_be(peer.sin_port)).into()
    }

    fn header(&mut self, vector: &mut iovec) -> msghdr {
        // SAFETY: all zeros is a valid msghdr.
        let mut header: msghdr = unsafe { zeroed() };
        header.msg_name = (&raw mut self.peer).cast();
        header.msg_namelen = self.peer_bytes;
        header.msg_iov = vector;
        header.msg_iovlen = 1;
        header.msg_control = self.control.as_mut_ptr().cast();
        header.msg_controllen = self.control_bytes as _;
        header
    }
}

pub struct DatagramSocket(UdpSocket);

impl DatagramSocket {
    pub fn bind(host: &str, port: u16) -> Result<Self> {
        let socket = UdpSocket::bind((host, port))?;
        socket.set_nonblocking(true)?;
        let (level, option) = if socket.local_addr()?.is_ipv6() {
            (libc::IPPROTO_IPV6, libc::IPV6_RECVPKTINFO)
        } else {
            (libc::IPPROTO_IP, libc::IP_PKTINFO)
        };
        let on: c_int = 1;
        // SAFETY: the option's value is an int that outlives the call.
        let result = unsafe { libc::setsockopt(socket.as_raw_fd(), level, option, (&raw const on).cast(), size_of_val(&on) as socklen_t) };
        if result == 0 { Ok(Self(socket)) } else { Err(Error::last_os_error()) }
    }

    pub fn raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }

    /// The length of the next datagram, and its route. Fails with `WouldBlock` if none waits.
    pub fn receive(&self, target: &mut [u8]) -> Result<(usize, Route)> {
        // SAFETY: all zeros is a valid Route.
        let mut route: Route = unsafe { zeroed() };
        (route.peer_bytes, route.control_bytes) = (size_of::<sockaddr_storage>() as socklen_t, size_of_val(&route.control));
        let mut vector = iovec { iov_base: target.as_mut_ptr().cast(), iov_len: target.len() };
        let mut header = route.header(&mut vector);
        // SAFETY: the header describes writable memory that outlives the call.
        let count = unsafe { libc::recvmsg(self.raw_fd(), &raw mut header, 0) };
        let count = usize::try_from(count).map_err(|_| Error::last_os_error())?;
        // The answer may leave through another interface than the one through which this came.
        // SAFETY: the kernel has written a whole message of the only kind that `bind` asks for.
        unsafe {
            let message = libc::CMSG_FIRSTHDR(&raw const header);
            match message.as_ref().map(|message| message.cmsg_level) {
                Some(libc::IPPROTO_IPV6) => (*libc::CMSG_DATA(message).cast::<in6_pktinfo>()).ipi6_ifindex = 0,
                Some(libc::IPPROTO_IP) => (*libc::CMSG_DATA(message).cast::<in_pktinfo>()).ipi_ifindex = 0,
                _ => {}
            }
        }
        (route.peer_bytes, route.control_bytes) = (header.msg_namelen, header.msg_controllen as _);
        Ok((count, route))
    }

    /// Sends back along the route. A full socket fails with `WouldBlock`.
    pub fn answer(&self, route: &mut Route, bytes: &[u8]) -> Result<()> {
        match self.send(route, bytes) {
            // An address for broadcasts cannot be a source, so the kernel must choose one.
            Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::NetworkUnreachable) => {
                route.control_bytes = 0;
                self.send(route, bytes)
            }
            result => result,
        }
    }

    fn send(&self, route: &mut Route, bytes: &[u8]) -> Result<()> {
        let mut vector = iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
        let header = route.header(&mut vector);
        // SAFETY: the header describes memory that outlives the call, and sendmsg only reads it.
        if unsafe { libc::sendmsg(self.raw_fd(), &raw const header, 0) } < 0 { Err(Error::last_os_error()) } else { Ok(()) }
    }
}
