//! Counts one folder to correct the ledger, and removes what kills and evictions have left in it.

use crate::directory::{Directory, ENTRY_BYTES, allocated_bytes, cost_bytes, is_pinned};
use crate::format::{BUFFER_BYTES, Id, Kind, parse_name};
use crate::ledger::Usage;
use crate::system::{found, now_ms};
use std::fs::{self, Metadata};
use std::io::Result;
use std::os::unix::fs::MetadataExt;

/// A writer that was only stopped for this long loses its block.
const TEMPORARY_SECONDS: u64 = 60;

impl Directory {
    /// True if the ledger was far off, so that other folders probably are too.
    pub(crate) fn sweep(&self, folder: usize) -> Result<bool> {
        let mut counted = Usage { moved_bytes: self.ledger.folder(folder).moved_bytes, ..Usage::default() };
        if folder == self.folder_count {
            let files = [".", "ledger", "ghosts", "CACHEDIR.TAG", "pins"].map(|name| fs::metadata(self.below(name)));
            counted.used_bytes = files.iter().flatten().map(allocated_bytes).sum::<i64>() + self.pin_folders_bytes()?;
        } else {
            self.count(folder, &mut counted)?;
        }
        Ok(self.ledger.correct(folder, counted)? > counted.used_bytes / 8)
    }

    fn count(&self, folder: usize, counted: &mut Usage) -> Result<()> {
        let path = self.folder_path(folder);
        let Some(listing) = found(fs::read_dir(&path))? else { return Ok(()) };
        let mut names_bytes = 0;
        for entry in listing {
            let entry = entry?;
            let Some((id, kind)) = parse_name(&entry.file_name()) else { continue };
            let Some(status) = entry.metadata().ok().filter(|status| !status.is_dir()) else { continue };
            if self.folder_of(id) != folder || self.is_left_over(id, kind, &status) {
                found(fs::remove_file(entry.path()))?;
                continue;
            }
            let reserved_bytes = if kind == Kind::Temporary { status.len().min(BUFFER_BYTES as u64) as i64 } else { 0 };
            counted.used_bytes += cost_bytes(&status).max(reserved_bytes);
            counted.pinned_bytes += if is_pinned(&status) { cost_bytes(&status) } else { 0 };
            names_bytes += ENTRY_BYTES;
        }
        let Some(status) = found(fs::metadata(&path))? else { return Ok(()) };
        // On ext4 only its removal shrinks a folder. A new one is about to get its first file.
        let is_removed = names_bytes == 0 && age_seconds(&status) > 1 && fs::remove_dir(&path).is_ok();
        if !is_removed {
            counted.used_bytes += (allocated_bytes(&status) - names_bytes).max(0);
        }
        Ok(())
    }

    fn is_left_over(&self, id: Id, kind: Kind, status: &Metadata) -> bool {
        match kind {
            Kind::Temporary => age_seconds(status) > TEMPORARY_SECONDS,
            Kind::Tags => self.status(id, Kind::Data).is_none(),
            Kind::Block => status.is_symlink() && self.pointer(id).is_none_or(|(whole, _)| self.status(whole, Kind::Data).is_none()),
            Kind::Data => false,
        }
    }
}

fn age_seconds(status: &Metadata) -> u64 {
    status.mtime().abs_diff((now_ms() / 1000) as i64)
}
