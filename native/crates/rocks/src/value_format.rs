//! The formats of values that lie beside the tables. Numbers are little-endian.
//!
//! ```text
//! NUMBER.values   a list of entries (entries.rs); a value is in LZ4 if that is shorter
//! pointer         | tag 12 | file 8 | offset 4 | stored bytes 4 | plain bytes 4 | CRC-32C 4 |
//! rule            | tag 12 | key offset 4 | key byte 1 | least value bytes 4 |
//! account         | size of the file 8 | living bytes 8 |
//! ```
//!
//! The tables hold a pointer in the place of the value. Its tag is random, so no value from before
//! the rule looks like one. A later value that does goes into a file, however short it is.

use crate::Result;
use cfs_erasure::crc32c;
use std::borrow::Cow;

pub type Tag = [u8; 12];

/// The keys of users are below those that begin with this.
const OWN_PREFIX: [u8; 32] = [0xff; 32];
/// The two lengths of an entry.
const FRAME_BYTES: u64 = 8;

pub fn rule_key() -> Vec<u8> {
    [&OWN_PREFIX[..], b"tag"].concat()
}

pub fn account_key(file: u64) -> Vec<u8> {
    [&OWN_PREFIX[..], b"values", &file.to_be_bytes()].concat()
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    let (first, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(*first)
}

/// Which values go into files: the large ones whose key has this byte at this offset.
#[derive(Clone, Copy)]
pub struct ValueRule {
    pub key_offset: u32,
    pub key_byte: u8,
    pub value_bytes_min: u32,
}

impl ValueRule {
    pub(crate) fn covers(&self, key: &[u8]) -> bool {
        key.get(self.key_offset as usize) == Some(&self.key_byte) && !key.starts_with(&OWN_PREFIX)
    }

    pub(crate) fn encode(&self, tag: &Tag) -> Vec<u8> {
        [&tag[..], &self.key_offset.to_le_bytes(), &[self.key_byte], &self.value_bytes_min.to_le_bytes()].concat()
    }

    pub(crate) fn decode(mut bytes: &[u8]) -> Option<(Tag, Self)> {
        let tag = take(&mut bytes)?;
        let key_offset = u32::from_le_bytes(take(&mut bytes)?);
        let [key_byte] = take(&mut bytes)?;
        let value_bytes_min = u32::from_le_bytes(take(&mut bytes)?);
        Some((tag, Self { key_offset, key_byte, value_bytes_min }))
    }
}

#[derive(Clone, Copy)]
pub struct Pointer {
    pub file: u64,
    pub offset: u32,
    pub stored_bytes: u32,
    plain_bytes: u32,
    /// Of the stored bytes. It lies in the tables, so it also shows bytes from a wrong place.
    checksum: u32,
}

impl Pointer {
    /// The bytes to store, and their pointer, which has no place yet.
    pub fn pack(value: &[u8]) -> (Self, Cow<'_, [u8]>) {
        let mut packed = vec![0; lz4_flex::block::get_maximum_output_size(value.len())];
        let stored = match lz4_flex::block::compress_into(value, &mut packed) {
            Ok(length) if length < value.len() => {
                packed.truncate(length);
                Cow::Owned(packed)
            }
            _ => Cow::Borrowed(value),
        };
        (Self { file: 0, offset: 0, stored_bytes: stored.len() as u32, plain_bytes: value.len() as u32, checksum: crc32c(&stored) }, stored)
    }

    pub fn unpack(&self, stored: Vec<u8>) -> Result<Vec<u8>> {
        let damaged = || format!("Corruption: value file {} is damaged at offset {}", self.file, self.offset);
        if crc32c(&stored) != self.checksum {
            return Err(damaged());
        }
        if self.stored_bytes == self.plain_bytes {
            return Ok(stored);
        }
        let mut value = vec![0; self.plain_bytes as usize];
        let length = lz4_flex::block::decompress_into(&stored, &mut value).ok();
        if length == Some(value.len()) { Ok(value) } else { Err(damaged()) }
    }

    /// What the entry takes in its file.
    pub fn entry_bytes(&self, key: &[u8]) -> u64 {
        FRAME_BYTES + key.len() as u64 + u64::from(self.stored_bytes)
    }

    pub fn encode(&self, tag: &Tag) -> Vec<u8> {
        let numbers = [self.offset, self.stored_bytes, self.plain_bytes, self.checksum].map(u32::to_le_bytes);
        [&tag[..], &self.file.to_le_bytes(), numbers.as_flattened()].concat()
    }

    /// None: the bytes are a value.
    pub fn decode(bytes: &[u8], tag: &Tag) -> Option<Self> {
        let mut bytes = bytes.strip_prefix(tag)?;
        let file = u64::from_le_bytes(take(&mut bytes)?);
        let mut number = || take(&mut bytes).map(u32::from_le_bytes);
        Some(Self { file, offset: number()?, stored_bytes: number()?, plain_bytes: number()?, checksum: number()? })
    }
}

#[derive(Clone, Copy, Default)]
pub struct Account {
    pub size_bytes: u64,
    pub live_bytes: u64,
}

impl Account {
    pub fn dead_bytes(&self) -> u64 {
        self.size_bytes - self.live_bytes
    }

    pub fn encode(&self) -> Vec<u8> {
        [self.size_bytes, self.live_bytes].map(u64::to_le_bytes).concat()
    }

    /// Returns the number of the file too.
    pub fn decode(key: &[u8], mut bytes: &[u8]) -> Option<(u64, Self)> {
        let size_bytes = u64::from_le_bytes(take(&mut bytes)?);
        let live_bytes = u64::from_le_bytes(take(&mut bytes)?);
        (live_bytes <= size_bytes).then_some((u64::from_be_bytes(*key.last_chunk()?), Self { size_bytes, live_bytes }))
    }
}
