//! The names of the files, and the tags that verify a block.
//!
//! ```text
//! ID          a block: its bytes, a tag for each piece, zeros up to a page
//! ID          or a pointer: a symbolic link with the text WHOLE-INDEX
//! WHOLE.data  a whole file
//! WHOLE.tags  the tags of its blocks, 1 KiB for each
//! RANDOM.new  a file that is being written
//! ```

use crate::system::{PAGE_BYTES, padded};
use crc_fast::{CrcAlgorithm, checksum};
use std::fmt::{self, Display, Formatter};
use std::hash::{BuildHasher, RandomState};

pub const BLOCK_BYTES: usize = 1 << 20;
pub const PIECE_BYTES: usize = 16 << 10;
pub const TAG_BYTES: usize = 16;
pub const BLOCK_TAGS_BYTES: usize = BLOCK_BYTES / PIECE_BYTES * TAG_BYTES;
/// The tags of a block can lie in two pages.
pub const BUFFER_BYTES: usize = BLOCK_BYTES + 2 * PAGE_BYTES;

/// AES-256-GCM in place, piece by piece, with the number of the piece as the nonce. A key never
/// meets two contents, because a name never does. False: a tag is wrong, or the cipher has failed.
pub type Cipher = fn(encrypts: bool, key: &[u8; 32], first_piece: usize, bytes: &mut [u8], tags: &mut [u8]) -> bool;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Id(pub u128);

fn derive(purpose: u8, name: &[u8], size_bytes: u64) -> (Id, [u8; 32]) {
    let mut hasher = blake3::Hasher::new_keyed(b"cfs cache on a disk, version one");
    let mut output = hasher.update(&[purpose]).update(&size_bytes.to_le_bytes()).update(name).finalize_xof();
    let (mut id, mut key) = ([0; 16], [0; 32]);
    output.fill(&mut id);
    output.fill(&mut key);
    (Id(u128::from_le_bytes(id)), key)
}

pub fn random() -> u64 {
    RandomState::new().hash_one(0)
}

impl Id {
    pub fn of_whole(name: &[u8], size_bytes: u64) -> Self {
        derive(2, name, size_bytes).0
    }

    pub fn of_pin(pin: &str) -> Self {
        derive(3, pin.as_bytes(), 0).0
    }

    /// A new id in the same folder.
    pub fn sibling(self) -> Self {
        Self(self.0 ^ (u128::from(random()) << 64))
    }

    pub fn parse(text: &str) -> Option<Self> {
        let is_exact = text.len() == 32 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        u128::from_str_radix(text, 16).ok().filter(|_| is_exact).map(Self)
    }
}

impl Display for Id {
    fn fmt(&self, formatter: &mut Formatter) -> fmt::Result {
        write!(formatter, "{:032x}", self.0)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Block,
    Data,
    Tags,
    Temporary,
}

impl Kind {
    pub fn suffix(self) -> &'static str {
        match self {
            Self::Block => "",
            Self::Data => ".data",
            Self::Tags => ".tags",
            Self::Temporary => ".new",
        }
    }
}

/// None: the file is not ours.
pub fn parse_name(name: &std::ffi::OsStr) -> Option<(Id, Kind)> {
    let (id, suffix) = name.to_str()?.split_at_checked(32)?;
    let kind = [Kind::Block, Kind::Data, Kind::Tags, Kind::Temporary].into_iter().find(|kind| kind.suffix() == suffix)?;
    Some((Id::parse(id)?, kind))
}

pub fn parse_pointer(text: &str) -> Option<(Id, u32)> {
    let (whole, index) = text.split_once('-')?;
    Some((Id::parse(whole)?, index.parse().ok()?))
}

pub struct Block {
    pub id: Id,
    pub size_bytes: usize,
    pub cipher: Option<Cipher>,
    key: [u8; 32],
}

impl Block {
    pub fn new(name: &[u8], size_bytes: usize, cipher: Option<Cipher>) -> Self {
        assert!((1..=BLOCK_BYTES).contains(&size_bytes), "a block has 1 byte to 1 MiB");
        let (id, key) = derive(cipher.is_some().into(), name, size_bytes as u64);
        Self { id, size_bytes, cipher, key }
    }

    pub fn tags_bytes(&self) -> usize {
        self.size_bytes.div_ceil(PIECE_BYTES) * TAG_BYTES
    }

    pub fn file_bytes(&self) -> usize {
        padded(self.size_bytes + self.tags_bytes())
    }

    fn plain_tag(&self, piece: usize, bytes: &[u8]) -> [u8; TAG_BYTES] {
        (self.id.0 ^ ((piece as u128) << 64) ^ u128::from(checksum(CrcAlgorithm::Crc64Nvme, bytes))).to_le_bytes()
    }

    /// Whether these plain tags were made for this block. It needs none of its bytes.
    pub fn owns(&self, tags: &[u8]) -> bool {
        tags[8..TAG_BYTES] == self.id.0.to_le_bytes()[8..]
    }

    /// Turns a buffer that begins with the block into the content of its file.
    pub fn seal(&self, buffer: &mut [u8]) -> bool {
        let (bytes, tags) = buffer[..self.file_bytes()].split_at_mut(self.size_bytes);
        // The buffer can hold the plain text of an earlier block.
        tags.fill(0);
        if let Some(cipher) = self.cipher {
            return cipher(true, &self.key, 0, bytes, tags);
        }
        for (piece, (bytes, tag)) in bytes.chunks(PIECE_BYTES).zip(tags.chunks_mut(TAG_BYTES)).enumerate() {
            tag.copy_from_slice(&self.plain_tag(piece, bytes));
        }
        true
    }

    /// Verifies and decrypts some pieces. `tags` has those of the whole block.
    pub fn unseal(&self, first_piece: usize, bytes: &mut [u8], tags: &mut [u8; BLOCK_TAGS_BYTES]) -> bool {
        let tags = &mut tags[first_piece * TAG_BYTES..];
        if let Some(cipher) = self.cipher {
            return cipher(false, &self.key, first_piece, bytes, tags);
        }
        let mut pieces = bytes.chunks(PIECE_BYTES).zip(tags.chunks(TAG_BYTES)).zip(first_piece..);
        pieces.all(|((bytes, tag), piece)| tag == self.plain_tag(piece, bytes))
    }
}
