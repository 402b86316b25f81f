//! A pin is a folder of hard links: `pins/HASH/GROUP/FILE`. The file `pins/HASH/name` has its text.
//!
//! The file system counts the links, so no count of ours can be wrong after a kill.

use crate::directory::{Directory, ENTRY_BYTES, allocated_bytes, cost_bytes, is_pinned};
use crate::format::{Id, Kind, parse_name};
use crate::system::{PAGE_BYTES, created, found, locked, make_folder, open_at};
use std::fs::{self, DirEntry, File};
use std::io::{Read, Result, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const PINS_MAX: usize = 4096;
const TEXT_BYTES_MAX: usize = 16 << 10;
const FOLDERS_IN_GROUP: usize = 64;

fn entries(path: &Path) -> Result<impl Iterator<Item = DirEntry> + use<>> {
    Ok(found(fs::read_dir(path))?.into_iter().flatten().map_while(Result::ok))
}

/// Keeps evictors away. One that only looks at the file lets go at once.
pub fn protect(file: &File) -> bool {
    (0..50).any(|_| file.try_lock_shared().inspect_err(|_| std::thread::sleep(Duration::from_millis(1))).is_ok())
}

impl Directory {
    pub fn pins(&self) -> Result<Vec<String>> {
        let mut texts = Vec::new();
        for pin in self.pin_ids()?.take(PINS_MAX) {
            self.step()?;
            // A pin with a damaged text is listed by its hash, so that it can still be removed.
            texts.push(self.text_of(pin).unwrap_or_else(|| pin.to_string()));
        }
        texts.sort();
        Ok(texts)
    }

    pub fn unpin(&self, text: &str) -> Result<bool> {
        let mut paths = [Some(Id::of_pin(text)), Id::parse(text)].into_iter().flatten().map(|pin| self.pin_path(pin));
        let Some(path) = paths.find(|path| path.exists()) else { return Ok(false) };
        for group in entries(&path)?.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())) {
            for link in entries(&group.path())? {
                self.step()?;
                if let Some((id, _)) = parse_name(&link.file_name())
                    && let Some(status) = found(link.metadata())?
                    && found(fs::remove_file(link.path()))?.is_some()
                    && status.nlink() == 2
                {
                    self.ledger.add(self.folder_of(id), 0, -cost_bytes(&status), i64::MAX)?;
                }
            }
            // This fails if somebody pins again. The text then stays too.
            let _ = fs::remove_dir(group.path());
        }
        if entries(&path)?.all(|entry| entry.file_name() == "name") {
            found(fs::remove_file(path.join("name")))?;
            found(fs::remove_dir(path))?;
        }
        self.room_bytes().map(|_| true)
    }

    pub(crate) fn may_pin(&self, bytes: i64) -> bool {
        self.ledger.total().pinned_bytes + bytes <= self.size_bytes / 10 * 9
    }

    pub(crate) fn pin(&self, text: &str, id: Id, kind: Kind) -> Result<bool> {
        let Some(file) = found(self.file(id, kind, libc::O_RDONLY))?.filter(protect) else { return Ok(false) };
        let _growth = locked(&self.growth);
        let status = file.metadata()?;
        let bytes = if is_pinned(&status) { 0 } else { cost_bytes(&status) };
        let pin = Id::of_pin(text);
        if (bytes > 0 && !self.may_pin(bytes)) || (self.text_of(pin).is_none() && !self.make_pin(pin, text)?) {
            return Ok(false);
        }
        let link = self.link_path(pin, id, kind);
        match found(fs::metadata(&link))? {
            Some(old) if old.ino() == status.ino() => return Ok(true),
            Some(_) => fs::remove_file(&link)?,
            None => make_folder(&link.with_file_name(""))?,
        }
        let is_new = found(created(fs::hard_link(self.path(id, kind), link)))?;
        if is_new == Some(true) {
            self.ledger.add(self.folder_of(id), 0, bytes, i64::MAX)?;
            self.ledger.add(self.folder_count, ENTRY_BYTES, 0, i64::MAX)?;
        }
        self.room_bytes().map(|_| is_new.is_some())
    }

    pub(crate) fn remove_from_pins(&self, id: Id, kind: Kind) -> Result<()> {
        self.pin_ids()?.try_for_each(|pin| found(fs::remove_file(self.link_path(pin, id, kind))).map(drop))
    }

    pub(crate) fn pin_folders_bytes(&self) -> Result<i64> {
        let mut bytes = 0;
        for path in self.pin_ids()?.map(|pin| self.pin_path(pin)) {
            let parts = entries(&path)?.map(|entry| entry.metadata()).chain([fs::metadata(&path)]);
            bytes += parts.flatten().map(|status| allocated_bytes(&status)).sum::<i64>();
        }
        Ok(bytes)
    }

    fn make_pin(&self, pin: Id, text: &str) -> Result<bool> {
        // The folders of pins must fit into the tenth that cannot be pinned.
        let count_max = PINS_MAX.min((self.size_bytes >> 18) as usize);
        if text.len() > TEXT_BYTES_MAX || self.pin_ids()?.count() >= count_max {
            return Ok(false);
        }
        make_folder(&self.pin_path(pin))?;
        open_at(&self.root, &format!("pins/{pin}/name"), libc::O_WRONLY | libc::O_CREAT | libc::O_TRUNC)?.write_all(text.as_bytes())?;
        self.ledger.add(self.folder_count, 3 * PAGE_BYTES as i64, 0, i64::MAX)
    }

    fn text_of(&self, pin: Id) -> Option<String> {
        let file = File::open(self.pin_path(pin).join("name")).ok()?;
        std::io::read_to_string(file.take(TEXT_BYTES_MAX as u64)).ok().filter(|text| Id::of_pin(text) == pin)
    }

    fn pin_ids(&self) -> Result<impl Iterator<Item = Id>> {
        Ok(entries(&self.below("pins"))?.filter_map(|entry| Id::parse(entry.file_name().to_str()?)))
    }

    fn pin_path(&self, pin: Id) -> PathBuf {
        self.below(&format!("pins/{pin}"))
    }

    fn link_path(&self, pin: Id, id: Id, kind: Kind) -> PathBuf {
        self.pin_path(pin).join(format!("{:x}/{id}{}", self.folder_of(id) / FOLDERS_IN_GROUP, kind.suffix()))
    }
}
