//! An open cache directory: where its files lie, and how they come and go with the ledger.
//!
//! Invariant: each path starts at the descriptor of the directory. So no call reaches the disk
//! below after an unmount.

use crate::eviction::Victims;
use crate::format::{Id, Kind};
use crate::ghosts::Ghosts;
use crate::ledger::Ledger;
use crate::location::VERSION_FOLDER;
use crate::system::{created, found, locked, make_folder, note_use, open_at, rename_new};
use crate::whole::Version;
use std::collections::HashMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{Error, ErrorKind, Result, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

/// What a name takes in its folder, at most.
pub const ENTRY_BYTES: i64 = 96;
const FOLDERS_MIN: usize = 16;
const FOLDERS_MAX: usize = 16384;
const BACKUP_TAG: &[u8] = b"Signature: 8a477f597d28d172789f06886806bc55\n# A cache of cfs. You can delete it at any time.\n";

/// What outlives a directory that is deleted. The event loop reads it without a call of the disk.
#[derive(Default)]
pub struct Shared {
    pub used_bytes: AtomicI64,
    pub pinned_bytes: AtomicI64,
    pub free_bytes: AtomicI64,
    pub stored_bytes: AtomicI64,
    pub eviction_count: AtomicI64,
    pub damaged_count: AtomicI64,
    /// It grows while long calls make progress.
    pub step_count: AtomicI64,
    pub is_closed: AtomicBool,
}

pub struct Directory {
    pub(crate) root: File,
    pub(crate) size_bytes: i64,
    /// The ledger has one more folder, for all that is no block.
    pub(crate) folder_count: usize,
    pub(crate) is_read_only: bool,
    pub(crate) shared: Arc<Shared>,
    pub(crate) ledger: Ledger,
    pub(crate) ghosts: Ghosts,
    pub(crate) victims: Mutex<Victims>,
    /// The cutoffs of wanted blocks, from the miss to the put.
    pub(crate) cutoffs: Mutex<HashMap<Id, u64>>,
    pub(crate) verified: Mutex<HashMap<Id, Version>>,
    /// Held while the growth of a whole file is measured.
    pub(crate) growth: Mutex<()>,
    has_direct_io: AtomicBool,
    ledger_status: Metadata,
}

pub fn allocated_bytes(status: &Metadata) -> i64 {
    status.blocks() as i64 * 512
}

pub fn cost_bytes(status: &Metadata) -> i64 {
    allocated_bytes(status) + ENTRY_BYTES
}

pub fn is_pinned(status: &Metadata) -> bool {
    status.nlink() > 1
}

fn path_below(root: &File, name: &str) -> PathBuf {
    format!("/proc/self/fd/{}/{name}", root.as_raw_fd()).into()
}

/// The first store decides. A symbolic link appears with its text or not at all.
fn agree_on_folders(link: &Path, size_bytes: i64) -> Result<usize> {
    if found(fs::symlink_metadata(link))?.is_none() {
        created(symlink(((size_bytes >> 30) as usize).clamp(FOLDERS_MIN, FOLDERS_MAX).to_string(), link))?;
    }
    let count = fs::read_link(link)?.to_str().and_then(|text| text.parse().ok());
    count.filter(|count| (FOLDERS_MIN..=FOLDERS_MAX).contains(count)).ok_or_else(|| Error::other("the link `folders` is damaged"))
}

impl Directory {
    pub fn open(directory: &Path, size_bytes: i64, shared: Arc<Shared>) -> Result<Self> {
        let path = directory.join(VERSION_FOLDER);
        make_folder(&path)?;
        let root = File::options().read(true).custom_flags(libc::O_DIRECTORY | libc::O_NOFOLLOW).open(&path)?;
        let status = root.metadata()?;
        if status.uid() != crate::system::user_and_group().0 {
            return Err(Error::other("it belongs to another user"));
        }
        if status.mode() & 0o077 != 0 {
            root.set_permissions(Permissions::from_mode(0o700))?;
        }
        let folder_count = agree_on_folders(&path_below(&root, "folders"), size_bytes)?;
        let tagged = open_at(&root, "CACHEDIR.TAG", libc::O_WRONLY | libc::O_CREAT).and_then(|mut tag| tag.write_all(BACKUP_TAG));
        let is_read_only = tagged.is_err_and(|error| error.kind() == ErrorKind::ReadOnlyFilesystem);
        let flags = if is_read_only { libc::O_RDONLY } else { libc::O_RDWR | libc::O_CREAT };
        let ledger = open_at(&root, "ledger", flags)?;
        Ok(Self {
            ledger_status: ledger.metadata()?,
            ledger: Ledger::new(ledger, folder_count + 1),
            ghosts: Ghosts::new(open_at(&root, "ghosts", flags)?, size_bytes as u64),
            root,
            size_bytes,
            folder_count,
            is_read_only,
            shared,
            victims: Mutex::new(Victims::new()),
            cutoffs: Mutex::default(),
            verified: Mutex::default(),
            growth: Mutex::default(),
            has_direct_io: AtomicBool::new(true),
        })
    }

    /// False after a deletion, a rename or an unmount.
    pub(crate) fn lies_at(&self, directory: &Path) -> bool {
        let is_ours = |status: Metadata| (status.dev(), status.ino()) == (self.ledger_status.dev(), self.ledger_status.ino());
        fs::metadata(directory.join(VERSION_FOLDER).join("ledger")).is_ok_and(is_ours) && self.below("folders").is_symlink()
    }

    pub(crate) fn below(&self, name: &str) -> PathBuf {
        path_below(&self.root, name)
    }

    pub(crate) fn folder_of(&self, id: Id) -> usize {
        id.0 as u32 as usize % self.folder_count
    }

    pub(crate) fn folder_path(&self, folder: usize) -> PathBuf {
        self.below(&format!("{folder:x}"))
    }

    fn name(&self, id: Id, kind: Kind) -> String {
        format!("{:x}/{id}{}", self.folder_of(id), kind.suffix())
    }

    pub(crate) fn path(&self, id: Id, kind: Kind) -> PathBuf {
        self.below(&self.name(id, kind))
    }

    pub(crate) fn status(&self, id: Id, kind: Kind) -> Option<Metadata> {
        fs::symlink_metadata(self.path(id, kind)).ok()
    }

    pub(crate) fn file(&self, id: Id, kind: Kind, flags: i32) -> Result<File> {
        open_at(&self.root, &self.name(id, kind), flags)
    }

    pub(crate) fn direct_file(&self, id: Id, kind: Kind) -> Result<File> {
        if self.has_direct_io.load(Relaxed) {
            match self.file(id, kind, libc::O_DIRECT) {
                Err(error) if error.kind() == ErrorKind::InvalidInput => self.has_direct_io.store(false, Relaxed),
                other => return other,
            }
        }
        self.file(id, kind, libc::O_RDONLY)
    }

    /// Folders exist only while they are needed.
    pub(crate) fn in_folder<T>(&self, id: Id, make: impl Fn() -> Result<T>) -> Result<T> {
        if let Some(made) = found(make())? {
            return Ok(made);
        }
        let path = self.folder_path(self.folder_of(id));
        make_folder(&path)?;
        self.charge(id, allocated_bytes(&fs::metadata(path)?), false)?;
        make()
    }

    /// Makes a file appear with its content. Returns its cost, or 0 if another one was quicker.
    pub(crate) fn publish(&self, id: Id, kind: Kind, fill: impl FnOnce(&File) -> Result<()>) -> Result<i64> {
        let temporary = self.name(id.sibling(), Kind::Temporary);
        let file = self.in_folder(id, || open_at(&self.root, &temporary, libc::O_WRONLY | libc::O_CREAT | libc::O_EXCL))?;
        let renamed = fill(&file).and_then(|()| {
            note_use(&file);
            created(rename_new(&self.root, &temporary, &self.name(id, kind)))
        });
        if matches!(renamed, Ok(true)) {
            return Ok(cost_bytes(&file.metadata()?));
        }
        found(fs::remove_file(self.below(&temporary)))?;
        renamed.map(|_| 0)
    }

    pub(crate) fn charge(&self, id: Id, bytes: i64, is_pinned: bool) -> Result<()> {
        if bytes != 0 {
            self.ledger.add(self.folder_of(id), bytes, if is_pinned { bytes } else { 0 }, i64::MAX)?;
        }
        Ok(())
    }

    pub(crate) fn remove(&self, id: Id, kind: Kind) -> Result<()> {
        if kind == Kind::Data {
            locked(&self.verified).remove(&id);
            self.remove(id, Kind::Tags)?;
        }
        let Some(status) = self.status(id, kind) else { return Ok(()) };
        if is_pinned(&status) {
            self.remove_from_pins(id, kind)?;
        }
        match found(fs::remove_file(self.path(id, kind)))? {
            Some(()) => self.charge(id, -cost_bytes(&status), is_pinned(&status)),
            None => Ok(()),
        }
    }

    /// A long call shows that the disk does not hang, and ends if the store is closed.
    pub(crate) fn step(&self) -> Result<()> {
        self.shared.step_count.fetch_add(1, Relaxed);
        if self.shared.is_closed.load(Relaxed) { Err(ErrorKind::Interrupted.into()) } else { Ok(()) }
    }
}
