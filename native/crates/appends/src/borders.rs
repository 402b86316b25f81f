//! Finds the gRPC messages of a stream, so that whole ones can be taken out of it.
//!
//! Invariant: what passes is again a stream of whole messages, in their order.

const PREFIX_BYTES: usize = 5;

#[derive(Default)]
pub struct Borders {
    /// Of the message that is passing: its prefix while that is incomplete, and the bytes to come.
    prefix: Vec<u8>,
    left: usize,
}

impl Borders {
    /// The reader has got so many bytes of the passing message on another way.
    pub fn skip(&mut self, count: usize) {
        self.left = self.left.saturating_sub(count);
    }

    /// Offers the bodies of the whole messages at the start to `take`, until it refuses one. Moves
    /// all other bytes to the start, and returns their number.
    pub fn sift(&mut self, bytes: &mut [u8], mut take: impl FnMut(&[u8]) -> bool) -> usize {
        let mut at = 0;
        while self.left == 0
            && self.prefix.is_empty()
            && let Some((prefix @ [0, ..], rest)) = bytes[at..].split_at_checked(PREFIX_BYTES)
            && let Some(body) = rest.get(..length_of(prefix))
            && take(body)
        {
            at += PREFIX_BYTES + body.len();
        }
        self.pass(&bytes[at..]);
        bytes.copy_within(at.., 0);
        bytes.len() - at
    }

    fn pass(&mut self, mut bytes: &[u8]) {
        while let Some((&byte, rest)) = bytes.get(self.left..).and_then(<[u8]>::split_first) {
            (bytes, self.left) = (rest, 0);
            self.prefix.push(byte);
            if self.prefix.len() == PREFIX_BYTES {
                self.left = length_of(&self.prefix);
                self.prefix.clear();
            }
        }
        self.left -= bytes.len();
    }
}

fn length_of(prefix: &[u8]) -> usize {
    u32::from_be_bytes([prefix[1], prefix[2], prefix[3], prefix[4]]) as usize
}
