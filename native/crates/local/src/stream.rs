//! One connected stream socket: scattered reads and gathered writes that never block.
//!
//! Invariant: a call moves as many bytes as the kernel takes or has now, and says how many; EAGAIN
//! is 0 bytes to write, None to read.

use crate::outbox::Outbox;
use libc::{c_int, iovec};
use std::io::Error;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::Arc;

/// UIO_MAXIOV: what does not fit into one call waits for the next.
pub const VIEWS_MAX: usize = 1024;

pub struct Stream {
    fd: Arc<OwnedFd>,
    vectors: Vec<iovec>,
    outbox: Option<Arc<Outbox>>,
}

impl Drop for Stream {
    fn drop(&mut self) {
        if let Some(outbox) = &self.outbox {
            outbox.close();
        }
    }
}

impl Stream {
    pub fn new(fd: OwnedFd) -> Self {
        Self { fd: Arc::new(fd), vectors: Vec::new(), outbox: None }
    }

    pub fn raw_fd(&self) -> RawFd {
        self.fd.as_raw_fd()
    }

    /// Fills `first`, then `second`. Some(0): the peer ended its direction. None: nothing is there
    /// now.
    ///
    /// # Safety
    /// Both must point at that many writable bytes.
    pub unsafe fn read(&self, first: (*mut u8, usize), second: (*mut u8, usize)) -> Result<Option<usize>, c_int> {
        let vectors = [iovec { iov_base: first.0.cast(), iov_len: first.1 }, iovec { iov_base: second.0.cast(), iov_len: second.1 }];
        let used = if first.1 == 0 { &vectors[1..] } else { &vectors[..] };
        loop {
            // SAFETY: the vectors describe writable memory (the caller's promise).
            let count = unsafe { libc::readv(self.raw_fd(), used.as_ptr(), used.len() as c_int) };
            if count >= 0 {
                return Ok(Some(count as usize));
            }
            match Error::last_os_error().raw_os_error().unwrap_or(libc::EIO) {
                libc::EINTR => {}
                libc::EAGAIN => return Ok(None),
                errno => return Err(errno),
            }
        }
    }

    /// Writes the views from byte `skip` of them on; returns how many bytes were taken.
    /// With `may_post`, another thread sends a copy of a small message.
    ///
    /// # Safety
    /// Every view must point at that many readable bytes.
    pub unsafe fn write(
        &mut self,
        views: impl Iterator<Item = (*const u8, usize)>,
        mut skip: usize,
        may_post: bool,
    ) -> Result<usize, c_int> {
        self.vectors.clear();
        for (address, length) in views {
            let skipped = skip.min(length);
            skip -= skipped;
            if length > skipped && self.vectors.len() < VIEWS_MAX {
                // SAFETY: skipped is less than the view's length.
                let begin = unsafe { address.add(skipped) };
                self.vectors.push(iovec { iov_base: begin.cast_mut().cast(), iov_len: length - skipped });
            }
        }
        if may_post && self.post() {
            return Ok(self.vectors.iter().map(|vector| vector.iov_len).sum());
        }
        if self.outbox.as_ref().is_some_and(|outbox| !outbox.flush()) {
            return Ok(if self.post() { self.vectors.iter().map(|vector| vector.iov_len).sum() } else { 0 });
        }
        // SAFETY: all zeros is a valid msghdr.
        let mut message: libc::msghdr = unsafe { std::mem::zeroed() };
        message.msg_iov = self.vectors.as_mut_ptr();
        message.msg_iovlen = self.vectors.len() as _;
        loop {
            // SAFETY: the message describes readable memory (the caller's promise); sendmsg only
            // reads it.
            let count = unsafe { libc::sendmsg(self.raw_fd(), &message, libc::MSG_NOSIGNAL) };
            if count >= 0 {
                return Ok(count as usize);
            }
            match Error::last_os_error().raw_os_error().unwrap_or(libc::EIO) {
                libc::EINTR => {}
                libc::EAGAIN => return Ok(0),
                errno => return Err(errno),
            }
        }
    }

    fn post(&mut self) -> bool {
        // SAFETY: `write` has just made the vectors from readable memory.
        let parts = self.vectors.iter().map(|vector| unsafe { std::slice::from_raw_parts(vector.iov_base.cast::<u8>(), vector.iov_len) });
        self.outbox.get_or_insert_with(|| Outbox::new(Arc::clone(&self.fd))).post(parts)
    }

    /// Ends our direction; the peer reads what is on its way and then the end.
    pub fn shutdown(&self) {
        // SAFETY: a plain system call. It fails only where the peer is gone already.
        unsafe { libc::shutdown(self.raw_fd(), libc::SHUT_WR) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{accept, connect, listen};

    fn pair(tag: &str) -> (Stream, Stream) {
        let name = format!("cfs-test-{}-{tag}", std::process::id()).into_bytes();
        let listener = listen(&name).expect("free");
        let near = connect(&name).expect("somebody listens");
        let far = accept(listener.as_raw_fd()).expect("listens").expect("one waits");
        (Stream::new(near), Stream::new(far))
    }

    fn write(stream: &mut Stream, views: &[&[u8]], skip: usize) -> Result<usize, c_int> {
        // SAFETY: slices are readable.
        unsafe { stream.write(views.iter().map(|view| (view.as_ptr(), view.len())), skip, false) }
    }

    fn read(stream: &Stream, first: &mut [u8], second: &mut [u8]) -> Result<Option<usize>, c_int> {
        // SAFETY: slices are writable.
        unsafe { stream.read((first.as_mut_ptr(), first.len()), (second.as_mut_ptr(), second.len())) }
    }

    #[test]
    fn bytes_are_gathered_and_scattered() {
        let (mut near, far) = pair("gather");
        let (mut first, mut second) = ([0; 4], [0; 16]);
        assert_eq!(read(&far, &mut first, &mut second), Ok(None));
        assert_eq!(write(&mut near, &[b"abc", b"", b"defgh", b"i"], 2), Ok(7));
        assert_eq!(read(&far, &mut first, &mut second), Ok(Some(7)));
        assert_eq!((&first, &second[..3]), (b"cdef", &b"ghi"[..]));
        near.shutdown();
        assert_eq!(read(&far, &mut [], &mut second), Ok(Some(0)));
    }

    #[test]
    fn posted_bytes_keep_their_order_also_in_a_full_socket_and_at_the_end() {
        let (mut near, far) = pair("posted");
        let (mut sent, mut received, mut scratch) = (Vec::new(), Vec::new(), vec![0; 3000]);
        for round in 0..20_000_usize {
            let message = vec![round as u8; if round % 50 == 0 { 20_000 } else { 1 + round % 300 }];
            // SAFETY: the slice is readable.
            let taken = unsafe { near.write([(message.as_ptr(), message.len())].into_iter(), 0, round % 3 != 0) }.expect("open");
            sent.extend_from_slice(&message[..taken]);
            // The socket is full most of the time, and at the end.
            if round % 20 == 0 && round < 19_000 {
                let count = read(&far, &mut [], &mut scratch).expect("open").unwrap_or(0);
                received.extend_from_slice(&scratch[..count]);
            }
        }
        while received.len() < sent.len() {
            let count = read(&far, &mut [], &mut scratch).expect("open").unwrap_or(0);
            received.extend_from_slice(&scratch[..count]);
        }
        // SAFETY: the text is readable.
        assert_eq!(unsafe { near.write([(b"end".as_ptr(), 3)].into_iter(), 0, true) }, Ok(3));
        drop(near);
        loop {
            match read(&far, &mut [], &mut scratch).expect("open") {
                Some(0) => break,
                count => received.extend_from_slice(&scratch[..count.unwrap_or(0)]),
            }
        }
        assert!(received == [&sent[..], b"end"].concat());
    }

    #[test]
    fn a_full_socket_takes_nothing_and_a_lost_peer_is_an_error() {
        let (mut near, far) = pair("full");
        let block = vec![7; 1 << 20];
        let mut total = 0;
        loop {
            match write(&mut near, &[&block], 0) {
                Ok(0) => break,
                Ok(count) => total += count,
                Err(errno) => panic!("errno {errno}"),
            }
        }
        assert!(total > 100_000);
        drop(far);
        assert_eq!(write(&mut near, &[&block], 0), Err(libc::EPIPE));
    }
}
