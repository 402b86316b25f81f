//! Pages of a range of keys, in the forms in which they are copied or deleted as a whole.
//!
//! A packed record is `| key length | key | value length | value |`, with LEB128 lengths. Its key
//! lacks a prefix that all records of the page share.

use crate::Result;
use crate::entries::push_field;

#[derive(Clone, Copy)]
pub enum PageForm {
    /// A list of entries (entries.rs) that writes the records.
    Writes,
    /// One that deletes them.
    Deletes,
    Packed {
        prefix_bytes: usize,
    },
}

#[derive(Default)]
pub struct Page {
    pub bytes: Vec<u8>,
    pub count: u32,
    /// The first key of the range that the page lacks.
    pub next: Option<Vec<u8>>,
}

pub fn push_packed(bytes: &mut Vec<u8>, field: &[u8]) {
    let mut length = field.len();
    while length >= 0x80 {
        bytes.push(length as u8 | 0x80);
        length >>= 7;
    }
    bytes.push(length as u8);
    bytes.extend_from_slice(field);
}

/// None: the bytes end inside the field.
fn take_packed<'a>(bytes: &mut &'a [u8]) -> Result<Option<&'a [u8]>> {
    let mut length = 0;
    for at in 0..4 {
        let Some(&byte) = bytes.get(at) else { return Ok(None) };
        length |= usize::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            let Some((field, rest)) = bytes[at + 1..].split_at_checked(length) else { return Ok(None) };
            *bytes = rest;
            return Ok(Some(field));
        }
    }
    Err("Corruption: a packed record has 256 MiB or more".into())
}

/// The list that writes the whole records of `packed`, and how many of its bytes these are.
pub fn unpack(prefix: &[u8], packed: &[u8]) -> Result<(Vec<u8>, usize)> {
    let (mut list, mut whole_key) = (Vec::with_capacity(packed.len()), prefix.to_vec());
    let (mut rest, mut used_bytes) = (packed, 0);
    while let Some(key) = take_packed(&mut rest)?
        && let Some(value) = take_packed(&mut rest)?
    {
        whole_key.truncate(prefix.len());
        whole_key.extend_from_slice(key);
        push_field(&mut list, &whole_key);
        push_field(&mut list, value);
        used_bytes = packed.len() - rest.len();
    }
    Ok((list, used_bytes))
}
