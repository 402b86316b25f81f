//! Decides whether a path is a safe place for a cache, and finds the disk that it lies on.

use crate::system::{check_writable, user_and_group};
use std::fs;
use std::io::{ErrorKind, Result};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// All files lie below this folder. Another format gets another name.
pub const VERSION_FOLDER: &str = "cfs-cache-1";

fn nearest_existing(path: &Path) -> Result<PathBuf> {
    path.ancestors().find(|part| part.exists()).unwrap_or(path).canonicalize()
}

/// The mount point and the type of the file system on which the path lies, or would be made.
pub fn mount_of(path: &Path) -> Result<(PathBuf, String)> {
    let path = nearest_existing(path)?;
    let table = fs::read("/proc/self/mountinfo")?;
    let parse = |line: &str| {
        let point = line.split(' ').nth(4)?.replace("\\040", " ").replace("\\011", "\t").replace("\\012", "\n").replace("\\134", "\\");
        Some((PathBuf::from(point), line.split_once(" - ")?.1.split(' ').next()?.to_owned()))
    };
    let table = String::from_utf8_lossy(&table);
    let above = table.lines().filter_map(parse).filter(|(point, _)| path.starts_with(point));
    Ok(above.max_by_key(|(point, _)| point.as_os_str().len()).unwrap_or_default())
}

fn mistake_in(part: &Path) -> Option<String> {
    let (user, group) = user_and_group();
    let name = part.display();
    let status = match fs::symlink_metadata(part) {
        Err(error) if error.kind() == ErrorKind::InvalidFilename => return Some("its name is too long. Choose a shorter one".into()),
        other => other.ok()?,
    };
    let is_version = part.ends_with(VERSION_FOLDER);
    if status.uid() != user && (status.uid() != 0 || is_version) {
        return Some(format!("{name} belongs to the user {}. Choose a directory of the user {user}", status.uid()));
    }
    if !part.is_dir() || (is_version && status.is_symlink()) {
        return Some(format!("{name} is not a directory. Choose another path"));
    }
    let foreign_bits = if status.gid() == group { 0o002 } else { 0o022 };
    let is_open = status.is_dir() && status.mode() & foreign_bits != 0 && status.mode() & libc::S_ISVTX == 0;
    is_open.then(|| format!("other users can replace what is in {name}. Run `chmod go-w {name}`, or choose another path"))
}

/// What the user must change, with the next step. A disk that fails is no mistake.
pub fn find_mistake(directory: &Path) -> Option<String> {
    if !directory.is_absolute() || directory.as_os_str().as_encoded_bytes().contains(&0) {
        return Some("it is not an absolute path. Give a path that begins with /".into());
    }
    let path = directory.join(VERSION_FOLDER);
    if mount_of(&path).is_ok_and(|(_, kind)| kind == "fuse.cfs" || kind == "fuseblk.cfs") {
        return Some("it lies on a mount of cfs. Choose a directory on a local disk".into());
    }
    let real = nearest_existing(&path).ok()?;
    path.ancestors().chain(real.ancestors()).find_map(mistake_in).or_else(|| {
        let is_denied = check_writable(&real).is_err_and(|error| error.kind() == ErrorKind::PermissionDenied);
        is_denied.then(|| format!("this user may not write to {}. Choose a directory of your own", real.display()))
    })
}
