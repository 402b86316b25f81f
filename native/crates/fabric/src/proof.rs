//! The proof that a reader has got the bytes that the source has offered.
//!
//! With a key, the payload is encrypted with AES-256-GCM, and the proof is the tag. The nonce
//! counts the payloads, so an old payload fails in the place of a new one. Without a key the proof
//! is a CRC-32C. The proof travels on the authenticated connection, and never on the fabric.

use crate::Result;
use cfs_erasure::crc32c_of_pieces;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

pub type Proof = [u8; 16];

/// No checksum has this value. A reader with a key does not accept it.
pub const NO_PROOF: Proof = [0xff; 16];

pub struct Prover {
    key: Option<LessSafeKey>,
    count: u64,
}

pub fn checksum(pieces: &[&[u8]]) -> Proof {
    u128::from(crc32c_of_pieces(pieces)).to_le_bytes()
}

impl Prover {
    /// A key serves one source and its reader, and is never used again.
    pub fn new(key: Option<&[u8]>) -> Result<Self> {
        let key = key.map(|key| UnboundKey::new(&AES_256_GCM, key)).transpose().map_err(|_| "a key must have 32 bytes")?;
        Ok(Self { key: key.map(LessSafeKey::new), count: 0 })
    }

    pub(crate) fn encrypts(&self) -> bool {
        self.key.is_some()
    }

    fn next_nonce(&mut self) -> Nonce {
        self.count += 1;
        let mut nonce = [0; 12];
        nonce[..8].copy_from_slice(&self.count.to_le_bytes());
        Nonce::assume_unique_for_key(nonce)
    }

    pub(crate) fn seal(&mut self, bytes: &mut [u8]) -> Result<Proof> {
        let nonce = self.next_nonce();
        let Some(key) = &self.key else { return Ok(checksum(&[bytes])) };
        let tag = key.seal_in_place_separate_tag(nonce, Aad::empty(), bytes).ok();
        tag.and_then(|tag| tag.as_ref().try_into().ok()).ok_or_else(|| "cannot encrypt a payload".into())
    }

    pub(crate) fn open(&mut self, bytes: &mut [u8], proof: Proof) -> Result<()> {
        let nonce = self.next_nonce();
        let is_right = match &self.key {
            Some(key) => key.open_in_place_separate_tag(nonce, Aad::empty(), proof.into(), bytes, 0..).is_ok(),
            None => proof == NO_PROOF || checksum(&[bytes]) == proof,
        };
        if is_right { Ok(()) } else { Err("a payload arrived with wrong bytes".into()) }
    }
}
