//! Calls on names and attributes below a root directory.
//!
//! Invariant: no symbolic link below the root is followed, because other users may own the
//! directories there. Paths are walked in parts, so they may be longer than PATH_MAX.

use crate::batch::{Batch, Memory, checked, failure};
use libc::{AT_FDCWD, AT_SYMLINK_NOFOLLOW};
use std::ffi::{CStr, CString};
use std::io::Result;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::rc::Rc;

const OPEN_MAX: usize = 16;

/// A root, and the path of a directory below it.
type Key<'a> = (&'a [u8], &'a [u8]);

#[derive(Default)]
pub struct Names<'a>(Vec<(Key<'a>, Rc<OwnedFd>)>);

struct Place {
    directory: Rc<OwnedFd>,
    name: CString,
}

fn open_directory(parent: RawFd, name: &[u8], flags: i32) -> Result<OwnedFd> {
    let name = CString::new(name)?;
    // SAFETY: the name ends with NUL.
    let fd = checked(unsafe { libc::openat(parent, name.as_ptr(), libc::O_PATH | libc::O_DIRECTORY | libc::O_CLOEXEC | flags) })?;
    // SAFETY: the descriptor is new and has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(fd as RawFd) })
}

/// One call for many names. With a call for each name, a deep tree delays a commit by many seconds.
fn open_at_once(parent: &OwnedFd, path: &[u8]) -> Result<OwnedFd> {
    let path = CString::new(path)?;
    // The fields of `open_how`: flags, mode and resolve.
    let how = [(libc::O_PATH | libc::O_DIRECTORY | libc::O_CLOEXEC) as u64, 0, libc::RESOLVE_NO_SYMLINKS | libc::RESOLVE_BENEATH];
    // SAFETY: the path ends with NUL, and the kernel reads as much of `how` as the size says.
    let fd = checked(unsafe { libc::syscall(libc::SYS_openat2, parent.as_raw_fd(), path.as_ptr(), how.as_ptr(), size_of_val(&how)) })?;
    // SAFETY: the descriptor is new and has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(fd as RawFd) })
}

fn walk(root: &[u8], mut path: &[u8]) -> Result<OwnedFd> {
    let mut directory = open_directory(AT_FDCWD, root, 0)?;
    while !path.is_empty() {
        let slash = path[..path.len().min(libc::PATH_MAX as usize - 1)].iter().rposition(|byte| *byte == b'/');
        let part;
        (part, path) = path.split_at(slash.map_or(path.len(), |at| at + 1));
        // Linux before 5.6 and some containers have no openat2.
        directory = open_at_once(&directory, part).or_else(|_| {
            let mut names = part.split(|byte| *byte == b'/').filter(|name| !name.is_empty());
            names.try_fold(directory, |parent, name| open_directory(parent.as_raw_fd(), name, libc::O_NOFOLLOW))
        })?;
    }
    Ok(directory)
}

impl Place {
    fn fd(&self) -> RawFd {
        self.directory.as_raw_fd()
    }

    fn status(&self) -> Result<libc::stat> {
        let mut status = std::mem::MaybeUninit::uninit();
        // SAFETY: the name ends with NUL, and the kernel fills the structure if it succeeds.
        unsafe {
            checked(libc::fstatat(self.fd(), self.name.as_ptr(), status.as_mut_ptr(), AT_SYMLINK_NOFOLLOW)).map(|_| status.assume_init())
        }
    }

    fn is_same_file(&self, other: &Place) -> Result<bool> {
        let (left, right) = (self.status()?, other.status()?);
        Ok((left.st_dev, left.st_ino) == (right.st_dev, right.st_ino))
    }

    /// For the calls that take no directory.
    fn path(&self) -> Result<CString> {
        Ok(CString::new([format!("/proc/self/fd/{}/", self.fd()).as_bytes(), self.name.as_bytes()].concat())?)
    }

    fn make(&self, mode: u32, device: u64, target: &CStr) -> Result<u64> {
        // SAFETY: both strings end with NUL.
        checked(unsafe {
            match mode & libc::S_IFMT {
                libc::S_IFDIR => libc::mkdirat(self.fd(), self.name.as_ptr(), mode),
                libc::S_IFLNK => libc::symlinkat(target.as_ptr(), self.fd(), self.name.as_ptr()),
                _ => libc::mknodat(self.fd(), self.name.as_ptr(), mode, device),
            }
        })
    }

    fn remove(&self, flags: i32) -> Result<u64> {
        // SAFETY: the name ends with NUL.
        checked(unsafe { libc::unlinkat(self.fd(), self.name.as_ptr(), flags) })
    }

    fn link(&self, to: &Place) -> Result<u64> {
        // SAFETY: both names end with NUL.
        let result = checked(unsafe { libc::linkat(self.fd(), self.name.as_ptr(), to.fd(), to.name.as_ptr(), 0) });
        result.or_else(|error| if self.is_same_file(to).unwrap_or(false) { Ok(1) } else { Err(error) })
    }

    fn rename(&self, to: &Place) -> Result<u64> {
        // SAFETY: both names end with NUL.
        checked(unsafe { libc::renameat2(self.fd(), self.name.as_ptr(), to.fd(), to.name.as_ptr(), libc::RENAME_NOREPLACE) })
    }

    fn set_attributes(&self, [uid, gid, mode]: [u32; 3], times: [libc::timespec; 2]) -> Result<u64> {
        let (fd, name, old) = (self.fd(), self.name.as_ptr(), self.status()?);
        // SAFETY: the name ends with NUL, and utimensat reads two times.
        unsafe {
            checked(libc::utimensat(fd, name, times.as_ptr(), AT_SYMLINK_NOFOLLOW))?;
            if (old.st_uid, old.st_gid) != (uid, gid) {
                checked(libc::fchownat(fd, name, uid, gid, AT_SYMLINK_NOFOLLOW))?;
            }
            if old.st_mode & 0o7777 != mode && old.st_mode & libc::S_IFMT != libc::S_IFLNK {
                checked(libc::fchmodat(fd, name, mode, AT_SYMLINK_NOFOLLOW))?;
            }
        }
        Ok(0)
    }

    fn set_xattr(&self, name: &CStr, value: Option<&[u8]>) -> Result<u64> {
        let path = self.path()?;
        // SAFETY: both strings end with NUL, and pointer and length come from a slice.
        checked(unsafe {
            match value {
                Some(value) => libc::lsetxattr(path.as_ptr(), name.as_ptr(), value.as_ptr().cast(), value.len(), 0),
                None => libc::lremovexattr(path.as_ptr(), name.as_ptr()),
            }
        })
    }

    fn get_xattr(&self, name: &CStr, into: &mut [u8]) -> Result<u64> {
        let path = self.path()?;
        // SAFETY: both strings end with NUL, and pointer and length come from a slice.
        checked(unsafe {
            if name.is_empty() {
                libc::llistxattr(path.as_ptr(), into.as_mut_ptr().cast(), into.len())
            } else {
                libc::lgetxattr(path.as_ptr(), name.as_ptr(), into.as_mut_ptr().cast(), into.len())
            }
        })
    }
}

impl<'a> Names<'a> {
    fn place(&mut self, root: &'a [u8], path: &'a [u8]) -> Result<Place> {
        let (parent, name) = path.split_at(path.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1));
        let name = CString::new(name)?;
        if let Some((_, directory)) = self.0.iter().find(|entry| entry.0 == (root, parent)) {
            return Ok(Place { directory: directory.clone(), name });
        }
        let directory = Rc::new(walk(root, parent)?);
        if self.0.len() == OPEN_MAX {
            self.0.remove(0);
        }
        self.0.push(((root, parent), directory.clone()));
        Ok(Place { directory, name })
    }

    /// Each arm reads all its arguments before it can fail, so that the next call is found.
    pub fn call(&mut self, code: usize, batch: &mut Batch<'a>, memory: &mut dyn Memory) -> Result<u64> {
        let root = batch.bytes();
        let place = self.place(root, batch.bytes());
        match code {
            20 => {
                let (mode, device, target) = (batch.number(), batch.number(), batch.text());
                place?.make(mode as u32, device as u64, &target)
            }
            21 => place?.remove(0),
            22 => {
                self.0.clear();
                place?.remove(libc::AT_REMOVEDIR)
            }
            23 => self.place(root, batch.bytes()).and_then(|to| place?.link(&to)),
            24 => {
                let (other, place) = (self.place(root, batch.bytes())?, place?);
                if place.is_same_file(&other)? { place.remove(0) } else { failure(libc::EEXIST) }
            }
            25 => {
                let to = self.place(root, batch.bytes())?;
                self.0.clear();
                place?.rename(&to)
            }
            26 => {
                let (numbers, times) = ([(); 3].map(|()| batch.number() as u32), [batch.time(), batch.time()]);
                place?.set_attributes(numbers, times)
            }
            27 => {
                let (name, value) = (batch.text(), batch.optional());
                place?.set_xattr(&name, value.map(|index| memory.bytes(index as usize)))
            }
            28 => {
                let (name, index) = (batch.text(), batch.number());
                place?.get_xattr(&name, memory.bytes_mut(index))
            }
            _ => panic!("call {code} does not exist"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::ffi::OsStrExt;

    #[test]
    fn a_walk_passes_long_paths_and_no_symbolic_link() {
        let base = std::env::temp_dir().join(format!("cfs-names-{}", std::process::id()));
        std::fs::create_dir(&base).unwrap();
        let (root, mut path) = (base.as_os_str().as_bytes(), String::new());
        for depth in 0..40 {
            let directory = Rc::new(walk(root, path.as_bytes()).unwrap());
            let name = format!("{depth:0255}");
            let place = |name: &str| Place { directory: directory.clone(), name: CString::new(name).unwrap() };
            place(&name).make(libc::S_IFDIR | 0o700, 0, c"").unwrap();
            place("link").make(libc::S_IFLNK, 0, c".").unwrap();
            assert!(walk(root, format!("{path}link/{name}/").as_bytes()).is_err());
            path += &format!("{name}/");
        }
        std::fs::remove_dir_all(&base).unwrap();
    }
}
