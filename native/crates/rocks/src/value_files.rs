//! The value files of one database, and the readers that keep them from being removed.
//!
//! Invariant: only the process that made a file appends to it, and no place is written twice. Hard
//! links to the files and their cipher both need that.

use crate::Result;
use crate::encryption::{Cipher, HEADER_BYTES, Header};
use crate::value_format::Pointer;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const SUFFIX: &str = ".values";

/// The same hint as tables get. A kernel may refuse it without harm.
fn hint_lifetime(file: &File) {
    const F_SET_RW_HINT: i32 = 1036;
    let medium = 3u64;
    // SAFETY: the kernel reads 8 bytes.
    unsafe { libc::fcntl(file.as_raw_fd(), F_SET_RW_HINT, &raw const medium) };
}

/// In the words of RocksDB. A file that is missing or too short is damage.
fn named<T>(path: &Path, result: io::Result<T>) -> Result<T> {
    result.map_err(|reason| {
        let is_damage = matches!(reason.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof);
        format!("{}: {}: {reason}", if is_damage { "Corruption" } else { "IO error" }, path.display())
    })
}

pub struct ValueFile {
    pub number: u64,
    path: PathBuf,
    file: File,
    cipher: Option<(Cipher, Header)>,
}

impl ValueFile {
    /// Offsets leave the header out, so they stay valid when a drive is encrypted later.
    fn header_bytes(&self) -> u64 {
        if self.cipher.is_some() { HEADER_BYTES as u64 } else { 0 }
    }

    fn apply_cipher(&self, offset: u64, bytes: &mut [u8]) -> Result<()> {
        self.cipher.as_ref().map_or(Ok(()), |(cipher, header)| cipher.apply(header, offset, bytes))
    }

    pub fn read(&self, offset: u64, length: usize) -> Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        named(&self.path, self.file.read_exact_at(&mut bytes, self.header_bytes() + offset))?;
        self.apply_cipher(offset, &mut bytes)?;
        Ok(bytes)
    }

    /// `offset` is the end of the file. After a failure the file must get nothing more.
    pub fn append(&self, offset: u64, bytes: &mut [u8]) -> Result<()> {
        self.apply_cipher(offset, bytes)?;
        named(&self.path, self.file.write_all_at(bytes, self.header_bytes() + offset))
    }

    /// Nothing points behind `size_bytes`, so a failure only wastes space.
    pub fn cut(&self, size_bytes: u64) {
        let _ = self.file.set_len(self.header_bytes() + size_bytes);
    }

    pub fn sync(&self) -> Result<()> {
        named(&self.path, self.file.sync_data())
    }
}

#[derive(Default)]
struct Readers {
    next_pin: u64,
    last_file: u64,
    /// The last file that each pin may read.
    pins: BTreeMap<u64, u64>,
    /// Files to remove, each with the first pin that cannot need it.
    retired: Vec<(u64, u64)>,
}

pub struct ValueFiles {
    directory: PathBuf,
    cipher: Option<Cipher>,
    /// Nobody holds this while waiting for the drive.
    readers: Mutex<Readers>,
}

impl ValueFiles {
    pub fn new(directory: &str, cipher: Option<Cipher>) -> Self {
        Self { directory: directory.into(), cipher, readers: Mutex::new(Readers { last_file: u64::MAX, ..Readers::default() }) }
    }

    fn path(&self, number: u64) -> PathBuf {
        self.directory.join(format!("{number:06}{SUFFIX}"))
    }

    fn readers(&self) -> MutexGuard<'_, Readers> {
        self.readers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn list(&self) -> Result<Vec<u64>> {
        let mut numbers = Vec::new();
        for entry in named(&self.directory, fs::read_dir(&self.directory))? {
            let name = named(&self.directory, entry)?.file_name();
            numbers.extend(name.to_str().and_then(|name| name.strip_suffix(SUFFIX)?.parse::<u64>().ok()));
        }
        Ok(numbers)
    }

    pub fn size_bytes(&self, number: u64) -> u64 {
        fs::metadata(self.path(number)).map_or(0, |info| info.len())
    }

    /// `number` is above those of all other files.
    pub fn create(&self, number: u64) -> Result<ValueFile> {
        let mut readers = self.readers();
        readers.last_file = number;
        // Pins from before the first new file did not know the last one.
        readers.pins.values_mut().for_each(|last_file| *last_file = (number - 1).min(*last_file));
        drop(readers);
        let path = self.path(number);
        let file = named(&path, File::options().write(true).create_new(true).mode(0o600).open(&path))?;
        hint_lifetime(&file);
        let mut made = ValueFile { number, path, file, cipher: None };
        if let Some(cipher) = self.cipher {
            let header = Cipher::new_header()?;
            named(&made.path, made.file.write_all_at(&header, 0))?;
            made.cipher = Some((cipher, header));
        }
        named(&self.directory, File::open(&self.directory).and_then(|directory| directory.sync_all()))?;
        Ok(made)
    }

    pub fn open(&self, number: u64) -> Result<ValueFile> {
        let path = self.path(number);
        let file = named(&path, File::open(&path))?;
        let mut cipher = self.cipher.map(|cipher| (cipher, [0; HEADER_BYTES]));
        if let Some((_, header)) = &mut cipher {
            named(&path, file.read_exact_at(header, 0))?;
        }
        Ok(ValueFile { number, path, file, cipher })
    }

    /// `last` keeps the file open for the next call.
    pub fn read(&self, pointer: &Pointer, last: &mut Option<ValueFile>) -> Result<Vec<u8>> {
        let file = last.take().filter(|file| file.number == pointer.file).map_or_else(|| self.open(pointer.file), Ok)?;
        pointer.unpack(last.insert(file).read(pointer.offset.into(), pointer.stored_bytes as usize)?)
    }

    /// `freeze` makes a snapshot. The files that it points to stay as long as the pin.
    pub fn pin<T>(self: &Arc<Self>, freeze: impl FnOnce() -> T) -> (T, Pin) {
        let mut readers = self.readers();
        let (id, last_file) = (readers.next_pin, readers.last_file);
        readers.next_pin += 1;
        readers.pins.insert(id, last_file);
        (freeze(), Pin { files: Arc::clone(self), id })
    }

    /// The newest content of the database no longer points to these files.
    pub fn retire(&self, numbers: &[u64]) {
        let mut readers = self.readers();
        let next_pin = readers.next_pin;
        readers.retired.extend(numbers.iter().map(|&number| (number, next_pin)));
        self.remove_unread(readers);
    }

    fn remove_unread(&self, mut readers: MutexGuard<'_, Readers>) {
        let Readers { pins, retired, .. } = &mut *readers;
        let unread: Vec<_> = retired.extract_if(.., |&mut (number, end)| pins.range(..end).all(|(_, &last)| last < number)).collect();
        drop(readers);
        for (number, _) in unread {
            // A file that stays has no account, so it goes after the next start.
            let _ = fs::remove_file(self.path(number));
        }
    }

    pub fn remove_all(&self) -> Result<()> {
        if !self.directory.is_dir() {
            return Ok(());
        }
        for path in self.list()?.into_iter().map(|number| self.path(number)) {
            named(&path, fs::remove_file(&path))?;
        }
        // As in RocksDB, a directory with other files stays.
        let _ = fs::remove_dir(&self.directory);
        Ok(())
    }
}

pub struct Pin {
    files: Arc<ValueFiles>,
    id: u64,
}

impl Drop for Pin {
    fn drop(&mut self) {
        let mut readers = self.files.readers();
        readers.pins.remove(&self.id);
        self.files.remove_unread(readers);
    }
}
