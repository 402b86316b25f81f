//! Finds the replies in the bytes of a "Blocks" stream, without holding their payloads.
//!
//! Formats: batch-format.ts in packages/rpc, and blocks-format.ts in packages/session.

const PREFIX_BYTES: usize = 5;
const BODY_TAG: u8 = 0x0a;
const FRAME_HEADER_BYTES: usize = 8;
const MESSAGE_BYTES_MAX: usize = (8 << 20) + 6;
/// A head has the text of an error.
const HEAD_BYTES_MAX: usize = 64 << 10;

#[derive(Debug, PartialEq)]
pub struct Reply {
    pub id: u64,
    pub errno: u64,
    pub payload_bytes: usize,
}

/// What the next byte belongs to.
#[derive(Clone, Copy, Default)]
enum Part {
    #[default]
    Prefix,
    /// The tag of the body, and its length.
    BodyStart,
    FrameHeader,
    Head {
        head_bytes: usize,
        payload_bytes: usize,
    },
}

#[derive(Default)]
pub struct Decoder {
    part: Part,
    gathered: Vec<u8>,
    message_left: usize,
}

impl Decoder {
    /// Takes bytes up to the end of the next head. The caller takes the payload before it calls
    /// again. After an error the stream is of no use.
    pub fn next_reply(&mut self, bytes: &mut &[u8]) -> Result<Option<Reply>, &'static str> {
        while !bytes.is_empty() {
            let wanted = match self.part {
                Part::Prefix => PREFIX_BYTES,
                Part::BodyStart => self.gathered.len() + 1,
                Part::FrameHeader => FRAME_HEADER_BYTES,
                Part::Head { head_bytes, .. } => head_bytes,
            };
            let piece;
            (piece, *bytes) = bytes.split_at(bytes.len().min(wanted - self.gathered.len()));
            self.gathered.extend_from_slice(piece);
            if self.gathered.len() == wanted
                && let Some(reply) = self.end_part()?
            {
                return Ok(Some(reply));
            }
        }
        Ok(None)
    }

    fn end_part(&mut self) -> Result<Option<Reply>, &'static str> {
        let mut reply = None;
        let mut next = Part::FrameHeader;
        match (self.part, self.gathered.as_slice()) {
            (Part::Prefix, &[flag, a, b, c, d]) => {
                (self.message_left, next) = (u32::from_be_bytes([a, b, c, d]) as usize, Part::BodyStart);
                if flag != 0 || self.message_left > MESSAGE_BYTES_MAX {
                    return Err("a message is compressed, or has more than 8 MiB");
                }
            }
            (Part::BodyStart, [tag, length @ ..]) => {
                self.message_left = self.message_left.checked_sub(1).ok_or("a message ends inside the length of its body")?;
                match varint(&mut &length[..]) {
                    None if *tag == BODY_TAG && length.len() < 5 => return Ok(None),
                    Some(value) if value == self.message_left as u64 => {}
                    _ => return Err("a message is not one body"),
                }
            }
            (Part::FrameHeader, &[a, b, c, d, e, f, g, h]) => {
                let [head_bytes, payload_bytes] = [[a, b, c, d], [e, f, g, h]].map(|word| u32::from_le_bytes(word) as usize);
                let left = self.message_left.checked_sub(FRAME_HEADER_BYTES + head_bytes + payload_bytes);
                self.message_left = left.filter(|_| (1..=HEAD_BYTES_MAX).contains(&head_bytes)).ok_or("a frame has a wrong length")?;
                self.gathered.clear();
                self.part = Part::Head { head_bytes, payload_bytes };
                return Ok(None);
            }
            (Part::Head { payload_bytes, .. }, mut head) => {
                let (id, errno) = varint(&mut head).zip(varint(&mut head)).ok_or("the head of a reply is malformed")?;
                reply = Some(Reply { id, errno, payload_bytes });
            }
            _ => unreachable!("a part ends with its length"),
        }
        self.gathered.clear();
        self.part = if self.message_left > 0 { next } else { Part::Prefix };
        Ok(reply)
    }
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let count = bytes.iter().take(8).position(|&byte| byte < 0x80)? + 1;
    Some(bytes.split_off(..count)?.iter().rev().fold(0, |value, &byte| value << 7 | u64::from(byte & 0x7f)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use cfs_wire::push_varint;

    fn below(state: &mut u64, end: usize) -> usize {
        *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (*state >> 33) as usize % end
    }

    /// Three messages, each with up to four replies.
    fn stream(seed: &mut u64) -> (Vec<u8>, Vec<Reply>) {
        let (mut stream, mut replies) = (Vec::new(), Vec::new());
        for _ in 0..3 {
            let mut body = Vec::new();
            for _ in 0..below(seed, 5) {
                let (id, errno) = (below(seed, 1 << 30) as u64, below(seed, 3) as u64);
                let reply = Reply { id, errno, payload_bytes: below(seed, 2) * below(seed, 3000) };
                let mut head = Vec::new();
                [id, errno, 0].into_iter().for_each(|value| push_varint(&mut head, value));
                body.extend([head.len(), reply.payload_bytes].into_iter().flat_map(|count| (count as u32).to_le_bytes()));
                body.extend(head.into_iter().chain((0..reply.payload_bytes).map(|_| below(seed, 256) as u8)));
                replies.push(reply);
            }
            let mut batch = Vec::new();
            if !body.is_empty() || below(seed, 2) == 0 {
                batch.push(BODY_TAG);
                push_varint(&mut batch, body.len() as u64);
            }
            stream.extend([&[0], &((batch.len() + body.len()) as u32).to_be_bytes()[..], &batch, &body].concat());
        }
        (stream, replies)
    }

    /// Feeds the stream in random pieces.
    fn decode(seed: &mut u64, mut stream: &[u8]) -> Result<Vec<Reply>, &'static str> {
        let (mut decoder, mut replies) = (Decoder::default(), Vec::new());
        while !stream.is_empty() {
            let count = stream.len().min(1 + below(seed, 3) * below(seed, 20));
            let mut piece = &stream[..count];
            let reply = decoder.next_reply(&mut piece)?;
            let used = count - piece.len() + reply.as_ref().map_or(0, |reply| reply.payload_bytes);
            stream = stream.get(used..).unwrap_or_default();
            replies.extend(reply);
        }
        Ok(replies)
    }

    #[test]
    fn every_reply_is_found_however_the_stream_is_cut() {
        for mut seed in 0..1000 {
            let (stream, replies) = stream(&mut seed);
            assert_eq!(decode(&mut seed, &stream), Ok(replies));
        }
    }

    #[test]
    fn damaged_streams_fail_without_a_panic() {
        let mut failures = std::collections::BTreeSet::new();
        for mut seed in 0..20_000 {
            let mut stream = stream(&mut seed).0;
            for _ in 0..=below(&mut seed, 3) {
                let end = stream.len().min(24);
                stream[below(&mut seed, end)] = [0, 1, 0x80, 0xff, below(&mut seed, 256) as u8][below(&mut seed, 5)];
            }
            failures.extend(decode(&mut seed, &stream).err());
        }
        assert_eq!(failures.len(), 5, "{failures:?}");
    }
}
