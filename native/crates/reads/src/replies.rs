//! Replies on a "Blocks" stream. Formats: batch-format.ts in packages/rpc, and blocks-format.ts in
//! packages/session.

const MESSAGE_BYTES_MAX: usize = (8 << 20) + 6;
const BODY_TAG: u8 = 0x0a;

/// Gives the id and the payload of each reply in whole messages. An error has an empty payload.
/// Returns the bytes that were used, or None if the input is malformed.
pub fn parse(input: &[u8], mut on_reply: impl FnMut(u64, &[u8])) -> Option<usize> {
    let mut rest = input;
    while let Some((&[flag, a, b, c, d], after)) = rest.split_first_chunk() {
        let length = u32::from_be_bytes([a, b, c, d]) as usize;
        if flag != 0 || length > MESSAGE_BYTES_MAX {
            return None;
        }
        let Some((message, after)) = after.split_at_checked(length) else { break };
        rest = after;
        if message.is_empty() {
            continue;
        }
        let mut body = message.strip_prefix(&[BODY_TAG])?;
        if varint(&mut body)? != body.len() as u64 {
            return None;
        }
        while !body.is_empty() {
            let (head_bytes, payload_bytes) = (word(&mut body)?, word(&mut body)?);
            let (mut head, payload) = (body.split_off(..head_bytes)?, body.split_off(..payload_bytes)?);
            let (id, errno) = (varint(&mut head)?, varint(&mut head)?);
            on_reply(id, if errno == 0 { payload } else { &[] });
        }
    }
    Some(input.len() - rest.len())
}

fn word(bytes: &mut &[u8]) -> Option<usize> {
    Some(u32::from_le_bytes(bytes.split_off(..4)?.try_into().ok()?) as usize)
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    let count = bytes.iter().take(8).position(|&byte| byte < 0x80)? + 1;
    Some(bytes.split_off(..count)?.iter().rev().fold(0, |value, &byte| value << 7 | u64::from(byte & 0x7f)))
}
