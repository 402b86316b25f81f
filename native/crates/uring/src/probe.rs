//! Finds out which ways a block device offers, and makes a lane of its descriptor.
//!
//! Passthrough is used only where the block layer would do no more than to split a request. Each
//! check that fails gives a clause for people. Invariant: nothing here writes to the device.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::flight::{Flight, ForeignView, Operation};
use crate::lane::Lane;
use crate::namespace::{Namespace, PAGE_BYTES};
use crate::nvme::{self, Format};
use crate::passthrough::Passthrough;
use crate::signal::Signal;

/// The unit of `start` and `size` in sysfs, whatever the device has.
const SECTOR_BYTES: u64 = 512;
/// The kernel maps at most so many separate pages for one command.
const COMMAND_PAGES_MAX: u64 = 256;

/// Makes a lane of the descriptor of `device`. This waits for the device.
///
/// Call `forget_lane` before the descriptor is closed. Otherwise requests for the next file with
/// that number would reach this device.
pub fn open_lane(device: &File, is_rested: bool, has_ring: bool) {
    let disk = if has_ring { Disk::of(device) } else { Err("io_uring is not in use".to_owned()) };
    let write_stream = disk.clone().and_then(|disk| disk.write_stream(is_rested));
    let lane = Lane::new(disk.and_then(|disk| disk.namespace(device, is_rested)), write_stream);
    if let Err(problem) = compare_reads(&lane, device) {
        lane.give_up_passthrough(|| problem);
    }
    lane.enter(device.as_raw_fd());
}

/// The index of a stream among `count` handles. Writes without a stream use the first handle, for
/// example those of the journal on another partition. So it is left to them if there are three.
fn handle_index(count: usize, is_rested: bool) -> Option<usize> {
    (count >= 2).then(|| usize::from(count > 2) + usize::from(is_rested))
}

/// The folders of a block device in sysfs. They differ for a partition.
#[derive(Clone)]
struct Disk {
    own: PathBuf,
    whole: PathBuf,
}

impl Disk {
    fn of(device: &File) -> Result<Self, String> {
        let status = device.metadata().ok().filter(|status| status.file_type().is_block_device()).ok_or("it is not a block device")?;
        let link = format!("/sys/dev/block/{}", device_numbers(status.rdev()));
        let own = fs::canonicalize(&link).map_err(failed(format!("{link} cannot be read")))?;
        let whole = own.parent().filter(|_| own.join("partition").exists()).unwrap_or(&own).to_owned();
        Ok(Self { own, whole })
    }

    /// The kernel numbers the handles from 1.
    fn write_stream(&self, is_rested: bool) -> Result<u8, String> {
        let count = number(&self.whole, "queue/max_write_streams").map_err(|_| "the kernel has no write streams before Linux 6.16")?;
        let index = handle_index(count as usize, is_rested).ok_or("the device has no write streams")?;
        if self.own == self.whole { Ok(index as u8 + 1) } else { Err("the kernel gives a partition no write streams".to_owned()) }
    }

    fn namespace(&self, device: &File, is_rested: bool) -> Result<Namespace, String> {
        let id = number(&self.whole, "nsid").map_err(|_| "the device is not NVMe")? as u32;
        let kernel = Path::new("/proc/sys/kernel");
        check_kernel(&text(kernel, "osrelease")?, &text(kernel, "version")?)?;
        self.check_use(device)?;
        let generic = self.open_generic(id)?;
        let format = Format::ask(&generic, id).map_err(failed("the device does not give its format"))?;
        require(!format.has_metadata, "the format of the device has metadata")?;
        require((9..=12).contains(&format.block_shift), "the blocks of the device are larger than 4096 bytes")?;
        let block_bytes = 1 << format.block_shift;
        let start_bytes = if self.own == self.whole { 0 } else { number(&self.own, "start")? * SECTOR_BYTES };
        let size_bytes = number(&self.own, "size")? * SECTOR_BYTES;
        let is_agreed = number(&self.whole, "queue/logical_block_size")? == block_bytes
            && start_bytes.is_multiple_of(block_bytes)
            && (start_bytes + size_bytes).div_ceil(block_bytes) <= format.block_count;
        require(is_agreed, "the kernel and the device disagree about its blocks")?;
        let transfer_pages = number(&self.whole, "queue/max_sectors_kb")? * 1024 / PAGE_BYTES;
        let command_pages = transfer_pages.min(number(&self.whole, "queue/max_segments")?).min(COMMAND_PAGES_MAX);
        require(command_pages > 0 && size_bytes >= PAGE_BYTES, "the device does not take 4096 bytes")?;
        let placement = nvme::ask_placements(&generic, id).map_err(failed("the device does not list its placement handles"));
        let placement = placement.and_then(|all| Ok(all[handle_index(all.len(), is_rested).ok_or("the device has no FDP")?]));
        let (first_block, command_bytes_max) = (start_bytes / block_bytes, command_pages * PAGE_BYTES);
        Ok(Namespace { generic, id, block_shift: format.block_shift, first_block, size_bytes, command_bytes_max, placement })
    }

    /// Refuses what needs the block layer.
    fn check_use(&self, device: &File) -> Result<(), String> {
        // SAFETY: the call takes no pointers.
        let flags = unsafe { libc::fcntl(device.as_raw_fd(), libc::F_GETFL) };
        let mode = flags & (libc::O_ACCMODE | libc::O_DIRECT | libc::O_DSYNC);
        require(mode == libc::O_RDWR | libc::O_DIRECT, "the device is not open for plain direct reads and writes")?;
        require(number(&self.own, "ro")? == 0 && number(&self.whole, "ro")? == 0, "the device is read-only")?;
        require(text(&self.whole, "queue/zoned")? == "none", "the device has zones")?;
        // The parent of a namespace is its controller, or a subsystem that links its controllers.
        let parent = self.whole.join("..");
        let folders = std::iter::once(parent.clone()).chain(children(&parent, "nvme"));
        let transports: Vec<_> = folders.filter_map(|folder| text(&folder, "transport").ok()).collect();
        require(transports.len() <= 1, "the device has several paths")?;
        require(transports == ["pcie"], "the device is not attached by PCIe")
    }

    /// Both devices of a namespace have one parent in sysfs, and a parent has each namespace once.
    /// The X of nvmeXnY and ngXnY can differ.
    fn open_generic(&self, id: u32) -> Result<File, String> {
        let name_of = |folder: &Path| folder.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let ending = format!("n{}", name_of(&self.whole).rsplit('n').next().unwrap_or_default());
        let folder = children(&self.whole.join(".."), "ng").find(|folder| name_of(folder).ends_with(&ending));
        let folder = folder.ok_or("the kernel has no generic device for the namespace")?;
        let (path, numbers) = (format!("/dev/{}", name_of(&folder)), text(&folder, "dev")?);
        let is_it = |status: fs::Metadata| status.file_type().is_char_device() && device_numbers(status.rdev()) == numbers;
        let (unopened, other) = (format!("{path} cannot be opened"), format!("{path} is another device"));
        // Before the open too, because an open alone can start something on another device.
        require(is_it(fs::metadata(&path).map_err(failed(&unopened))?), &other)?;
        let generic = OpenOptions::new().read(true).write(true).open(&path).map_err(failed(&unopened))?;
        require(generic.metadata().is_ok_and(is_it) && nvme::namespace_of(&generic).is_ok_and(|found| found == id), &other)?;
        Ok(generic)
    }
}

/// Other versions lack passthrough, or have one of two defects that lose writes. Some report
/// success for a command that the driver has not sent. 6.10 to 6.13 can read the entry of a command
/// that had to wait after its place was used again.
fn check_kernel(release: &str, build: &str) -> Result<(), String> {
    // The release of Debian 12 is always 6.1.0, and its build names the true version.
    let version = build.split_once(" Debian ").map_or(release, |(_, version)| version);
    let mut numbers = version.split(|letter: char| !letter.is_ascii_digit()).map(|digits| digits.parse::<u32>().unwrap_or(0));
    let [major, minor, patch] = std::array::from_fn(|_| numbers.next().unwrap_or(0));
    let is_safe = matches!((major, minor, patch), (6, 1, 63..) | (6, 6, 2..) | (6, 14.., _) | (7.., _, _));
    require(is_safe, &format!("Linux {release} has no safe passthrough, which needs 6.14, or an updated 6.1 or 6.6"))
}

#[repr(align(4096))]
struct Page([u8; PAGE_BYTES as usize]);

/// Reads the first and the last page in both ways.
fn compare_reads(lane: &Arc<Lane>, device: &File) -> Result<(), String> {
    let Some(size_bytes) = lane.namespace().map(|namespace| namespace.size_bytes) else { return Ok(()) };
    let signal = Signal::new().map_err(failed("the first read cannot start"))?;
    let mut passthrough = Passthrough::new(1, Some(signal.fd()));
    let mut is_same = |offset| -> io::Result<bool> {
        let mut expected = Box::new(Page([0; _]));
        device.read_exact_at(&mut expected.0, offset)?;
        // Each byte differs until the command has brought it.
        let found = read_page(&mut passthrough, &signal, lane, offset, Box::new(Page(expected.0.map(|byte| !byte))))?;
        Ok(found.0 == expected.0)
    };
    for offset in [0, (size_bytes / PAGE_BYTES - 1) * PAGE_BYTES] {
        // The second attempt is for a page that another lane has just written.
        let outcome = is_same(offset).and_then(|is_done| if is_done { Ok(true) } else { is_same(offset) });
        require(outcome.map_err(failed("the first read has failed"))?, "a command reads other bytes than the block device")?;
    }
    Ok(())
}

fn read_page(passthrough: &mut Passthrough, signal: &Signal, lane: &Arc<Lane>, offset: u64, page: Box<Page>) -> io::Result<Box<Page>> {
    // After an error of the ring the kernel may still write to the page, so it is never freed then.
    let mut page = std::mem::ManuallyDrop::new(page);
    let (mut flight, mut results) = (Flight::default(), Vec::new());
    flight.begin(Operation::Read, -1, offset, &[ForeignView { address: page.0.as_mut_ptr(), length: page.0.len() }]);
    flight.set_lane(Some(Arc::clone(lane)));
    let is_started = passthrough.start(0, &flight);
    while is_started && results.is_empty() {
        if passthrough.flush()? {
            signal.wait()?;
            signal.clear();
        }
        passthrough.collect(&mut results)?;
    }
    let page = std::mem::ManuallyDrop::into_inner(page);
    if results == [(0, PAGE_BYTES as i32)] { Ok(page) } else { Err(io::Error::from_raw_os_error(libc::EIO)) }
}

fn require(is_met: bool, problem: &str) -> Result<(), String> {
    if is_met { Ok(()) } else { Err(problem.to_owned()) }
}

fn failed(what: impl std::fmt::Display) -> impl FnOnce(io::Error) -> String {
    move |error| match error.kind() {
        io::ErrorKind::PermissionDenied => format!("{what}: this process has no permission"),
        io::ErrorKind::NotFound => format!("{what}: it does not exist"),
        _ => format!("{what}: {error}"),
    }
}

fn device_numbers(device: u64) -> String {
    format!("{}:{}", libc::major(device), libc::minor(device))
}

fn text(folder: &Path, name: &str) -> Result<String, String> {
    let path = folder.join(name);
    Ok(fs::read_to_string(&path).map_err(failed(format!("{} cannot be read", path.display())))?.trim().to_owned())
}

fn number(folder: &Path, name: &str) -> Result<u64, String> {
    text(folder, name)?.parse().map_err(|_| format!("{} is no number", folder.join(name).display()))
}

fn children(folder: &Path, prefix: &'static str) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter(move |entry| entry.file_name().to_string_lossy().starts_with(prefix)).map(|entry| entry.path())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::namespace::tests::namespace;

    #[test]
    fn only_kernels_without_the_known_defects_pass() {
        for release in ["6.1.63", "6.6.2-arch1", "6.14.0-15-generic", "6.18", "7.0.1"] {
            assert_eq!(check_kernel(release, "#1 SMP"), Ok(()));
        }
        for release in ["5.14.0-570.el9.x86_64", "5.19.17", "6.1.62", "6.2.16", "6.8.0-60-generic", "6.12.48+deb13-amd64", ""] {
            assert!(check_kernel(release, "#1 SMP").is_err(), "{release}");
        }
        assert!(check_kernel("6.1.0-18-amd64", "#1 SMP PREEMPT_DYNAMIC Debian 6.1.76-1 (2024-02-01)").is_ok());
        assert!(check_kernel("6.1.0-9-amd64", "#1 SMP PREEMPT_DYNAMIC Debian 6.1.27-1 (2023-05-08)").is_err());
    }

    #[test]
    fn the_streams_differ_and_leave_the_default_handle_if_they_can() {
        let whole = std::env::temp_dir().join(format!("cfs-disk-{}", std::process::id()));
        fs::create_dir_all(whole.join("queue")).expect("the folder is made");
        let streams = |own: &Path, count: u32| {
            fs::write(whole.join("queue/max_write_streams"), format!("{count}\n")).expect("the file is written");
            [false, true].map(|is_rested| Disk { own: own.to_owned(), whole: whole.clone() }.write_stream(is_rested).ok())
        };
        let found = [streams(&whole, 0), streams(&whole, 1), streams(&whole, 2), streams(&whole, 8), streams(&whole.join("p1"), 8)];
        fs::remove_dir_all(&whole).expect("the folder is removed");
        assert_eq!(found, [[None, None], [None, None], [Some(1), Some(2)], [Some(2), Some(3)], [None, None]]);
    }

    /// /dev/null reports success for each command, and moves nothing.
    #[test]
    fn a_command_that_brings_other_bytes_is_noticed() {
        let lane = Lane::new(Ok(namespace("/dev/null")), Err(String::new()));
        let problem = compare_reads(&lane, &File::open("/dev/zero").expect("the device opens"));
        assert_eq!(problem, Err("a command reads other bytes than the block device".to_owned()));
    }
}
