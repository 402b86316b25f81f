//! The way of one read through its container: the ring opens the file, reads, and closes it.
//!
//! No file stays open. So a removed container needs no message, and a drive of any size needs no
//! more descriptors than it has reads in flight. On a raw device, the ring reads the pieces that
//! the map names, one after the other.
//! Invariant: each step is reported in the slot of the read, and the last one leaves nothing open.

use crate::maps::Piece;
use crate::tables::Loan;
use cfs_uring::{ForeignView, Operation, Reactor};
use std::ffi::CString;
use std::os::fd::RawFd;
use std::sync::Arc;

/// cfs makes no links on its drives, so one that is there leads to a file of somebody else.
const FLAGS: i32 = libc::O_RDONLY | libc::O_NOFOLLOW | libc::O_CLOEXEC;
/// They open and close a file whose name is cached without waiting for anybody.
const LOCAL_FILE_SYSTEMS: [&str; 8] = ["ext4", "xfs", "btrfs", "zfs", "f2fs", "bcachefs", "tmpfs", "overlay"];

enum Step {
    Opening { is_direct: bool },
    Reading(RawFd),
    Closing,
    Pieces { container: u64, pieces: Vec<Piece>, done_count: usize },
}

/// What a step has brought.
#[derive(Default)]
pub struct Progress {
    /// The bytes of the read, or a negative errno. It comes once.
    pub result: Option<i64>,
    /// The slot is free.
    pub is_over: bool,
}

/// It must not be dropped before it is over.
pub struct Container {
    pub loan: Arc<Loan>,
    slot: usize,
    name: CString,
    step: Step,
}

impl Container {
    /// The name is that of `containerName` in packages/storage.
    pub fn open(loan: Arc<Loan>, number: u64, slot: usize, reactor: &mut Reactor) -> Self {
        let name = CString::new(format!("c{number:08}.cfs")).expect("digits are not zero bytes");
        let mut container = Self { loan, slot, name, step: Step::Closing };
        container.begin_open(true, reactor);
        container
    }

    /// `pieces` are those that the map of the loan has for the read.
    ///
    /// # Safety
    /// The memory stays in place until the result has come.
    pub unsafe fn on_device(
        loan: Arc<Loan>,
        container: u64,
        pieces: Vec<Piece>,
        view: ForeignView,
        slot: usize,
        reactor: &mut Reactor,
    ) -> Self {
        let read = Self { loan, slot, name: CString::default(), step: Step::Pieces { container, pieces, done_count: 0 } };
        // SAFETY: the caller keeps the memory.
        unsafe { read.begin_piece(view, reactor) };
        read
    }

    /// # Safety
    /// As for `advance`.
    unsafe fn begin_piece(&self, view: ForeignView, reactor: &mut Reactor) {
        let Step::Pieces { pieces, done_count, .. } = &self.step else { unreachable!("only a device has pieces") };
        let (skipped, piece) = (pieces[..*done_count].iter().map(|piece| piece.length).sum(), pieces[*done_count]);
        assert!(skipped + piece.length <= view.length, "the pieces of a read fit its memory");
        let part = ForeignView { address: view.address.wrapping_add(skipped), length: piece.length };
        // SAFETY: the caller keeps the memory, and the loan keeps the device open.
        unsafe { reactor.transfer(self.slot, Operation::Read, self.loan.folder, piece.offset, &[part]) };
    }

    /// # Safety
    /// As for `advance`.
    unsafe fn end_piece(&mut self, result: i64, target: Option<(u64, ForeignView)>, reactor: &mut Reactor) -> Progress {
        let Step::Pieces { container, pieces, done_count } = &mut self.step else { unreachable!("only a device has pieces") };
        let failed = Progress { result: Some(-i64::from(libc::EIO)), is_over: true };
        let Some((offset, view)) = target.filter(|_| result == pieces[*done_count].length as i64) else { return failed };
        *done_count += 1;
        if *done_count < pieces.len() {
            // SAFETY: the caller keeps the memory.
            unsafe { self.begin_piece(view, reactor) };
            return Progress::default();
        }
        // Places that were freed meanwhile can have the bytes of their next owner.
        let now = self.loan.maps.as_ref().and_then(|maps| maps.locate(*container, offset, view.length));
        if now.as_ref() == Some(pieces) { Progress { result: Some(view.length as i64), is_over: true } } else { failed }
    }

    fn begin_open(&mut self, is_direct: bool, reactor: &mut Reactor) {
        self.step = Step::Opening { is_direct };
        let flags = if is_direct { FLAGS | libc::O_DIRECT } else { FLAGS };
        // SAFETY: this keeps the name and the loan until the slot is reported.
        unsafe { reactor.open_file(self.slot, self.loan.folder, &self.name, flags, self.loan.is_local) };
    }

    /// Takes the result of a step, and queues the next one. `target` is the offset and the memory
    /// of the read, or None if nobody wants it any more.
    ///
    /// # Safety
    /// The memory stays in place until the result has come.
    pub unsafe fn advance(&mut self, result: i64, target: Option<(u64, ForeignView)>, reactor: &mut Reactor) -> Progress {
        match (&self.step, target) {
            // SAFETY: the caller keeps the memory.
            (Step::Pieces { .. }, _) => unsafe { self.end_piece(result, target, reactor) },
            // Some file systems refuse O_DIRECT.
            (Step::Opening { is_direct: true }, Some(_)) if result == -i64::from(libc::EINVAL) => {
                self.begin_open(false, reactor);
                Progress::default()
            }
            (Step::Opening { .. }, _) if result < 0 => Progress { result: Some(result), is_over: true },
            (Step::Opening { .. }, Some((offset, view))) => {
                self.step = Step::Reading(result as RawFd);
                // SAFETY: the caller keeps the memory, and the file is closed only after this step.
                unsafe { reactor.transfer(self.slot, Operation::Read, result as RawFd, offset, &[view]) };
                Progress::default()
            }
            (Step::Opening { .. }, None) => self.close(result as RawFd, -i64::from(libc::ECANCELED), reactor),
            (&Step::Reading(fd), _) => self.close(fd, result, reactor),
            (Step::Closing, _) => Progress { result: None, is_over: true },
        }
    }

    fn close(&mut self, fd: RawFd, result: i64, reactor: &mut Reactor) -> Progress {
        self.step = Step::Closing;
        // SAFETY: the ring has opened the descriptor for this read alone.
        unsafe { reactor.close_file(self.slot, fd, self.loan.is_local) };
        Progress { result: Some(result), is_over: false }
    }
}

/// Whether a folder lies on a local file system. It asks no drive, because one can hang.
pub fn is_local(folder: RawFd) -> bool {
    let read = |path: &str| String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned();
    let (info, mounts) = (read(&format!("/proc/self/fdinfo/{folder}")), read("/proc/self/mountinfo"));
    file_system_of(&info, &mounts).is_some_and(|name| LOCAL_FILE_SYSTEMS.contains(&name))
}

/// Source: proc_pid_fdinfo(5) and proc_pid_mountinfo(5).
fn file_system_of<'a>(info: &str, mounts: &'a str) -> Option<&'a str> {
    let id = info.lines().find_map(|line| line.strip_prefix("mnt_id:"))?.trim();
    let mount = mounts.lines().find(|line| line.split(' ').next() == Some(id))?;
    mount.split_once(" - ")?.1.split(' ').next()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::maps::{Extent, Maps};
    use crate::reports::Reports;
    use cfs_uring::Wake;
    use std::os::fd::AsRawFd;

    #[test]
    fn a_read_of_a_device_counts_only_if_its_places_have_stayed() {
        let Ok(mut reactor) = Reactor::open(1, false) else { return eprintln!("skipped: this machine refuses io_uring") };
        let (device, maps) = (std::fs::File::open("/dev/zero").expect("a device"), Arc::new(Maps::new(1 << 20)));
        let loan = Arc::new(Loan::new(device.as_raw_fd(), Some(Arc::clone(&maps)), 1, None, Arc::new(Reports::new().expect("a signal"))));
        let extents = [(0, 9), (1, 5), (2, 7)].map(|(logical, block)| Extent { block, logical, count: 1 });
        // A punch beside the read, and one inside it.
        for (kept, expected) in [(&extents[..2], 8192), (&extents[1..], -i64::from(libc::EIO))] {
            maps.set(3, extents.into());
            let mut bytes = vec![1; 8192];
            let (view, pieces) = (ForeignView { address: bytes.as_mut_ptr(), length: bytes.len() }, maps.locate(3, 0, bytes.len()));
            // SAFETY: the bytes stay until the read is over.
            let mut read = unsafe { Container::on_device(Arc::clone(&loan), 3, pieces.expect("places"), view, 0, &mut reactor) };
            maps.set(3, kept.into());
            let (mut outcome, mut wakes) = (None, Vec::new());
            while outcome.is_none() {
                reactor.wait(None, &mut wakes).expect("a wait");
                if let Some(Wake::Transferred { result, .. }) = wakes.pop() {
                    // SAFETY: as above.
                    outcome = unsafe { read.advance(result, Some((0, view)), &mut reactor) }.result;
                }
            }
            assert_eq!((outcome, bytes[8191]), (Some(expected), 0));
        }
    }

    #[test]
    fn the_mount_of_a_descriptor_names_its_file_system() {
        let mounts = "310 1 8:1 / /a rw shared:1 - xfs /dev/sda1 rw\n31 1 0:5 / /a\\040-\\040b rw - fuse.x x rw\n";
        let found = ["31", "310", "3"].map(|id| file_system_of(&format!("pos:\t0\nmnt_id:\t{id}\nino:\t2\n"), mounts));
        assert_eq!(found, [Some("fuse.x"), Some("xfs"), None]);
        assert!(!is_local(-1));
    }
}
