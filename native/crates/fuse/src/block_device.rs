//! The block device that a mount of type `fuseblk` needs: an empty loop device, which nobody reads.
//!
//! The kernel shows the path of the device as the source of the mount. So the device gets a node
//! whose path is the wanted source, such as `10.0.0.5:9400:/projects`, on a tmpfs that is mounted
//! nowhere. The kernel frees the tmpfs after the call, and the device with its mount. So a killed
//! process leaves neither behind.

use std::ffi::{CStr, CString};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Component, Path};

const LOOP_CONFIGURE: u32 = 0x4c0a;
const LOOP_CTL_GET_FREE: u32 = 0x4c82;
const LO_FLAGS_AUTOCLEAR: u32 = 4;
const FSCONFIG_CMD_CREATE: u32 = 6;
/// The flag of both fsopen(2) and fsmount(2).
const CLOSE_ON_EXEC: u32 = 1;
/// Other programs can take a free device first.
const ATTEMPTS_MAX: usize = 100;

/// struct loop_config.
#[repr(C)]
#[derive(Default)]
struct Config {
    fd: u32,
    before_flags: [u32; 14],
    flags: u32,
    rest: [u64; 30],
}
const _: () = assert!(size_of::<Config>() == 304);

/// Calls `mount` on a thread for which the path `source` leads to a new device. `mount` gets the
/// path that leads to `mountpoint` there, which must be absolute.
pub fn with_device_at(source: &str, mountpoint: &CStr, mount: impl FnOnce(&CStr) -> io::Result<()> + Send) -> io::Result<()> {
    let node = source.trim_start_matches('/');
    if !Path::new(node).components().all(|part| matches!(part, Component::Normal(_))) {
        return Err(io::Error::from_raw_os_error(libc::EINVAL));
    }
    on_own_thread(|| {
        // SAFETY: the call takes no pointers. Other threads keep their root and working directory.
        checked(unsafe { libc::unshare(libc::CLONE_FS) })?;
        enter(&new_tmpfs()?)?;
        fs::create_dir_all(Path::new(node).parent().unwrap_or(Path::new("")))?;
        let _device = attach(node)?;
        if node == source {
            return mount(mountpoint);
        }
        let target = OpenOptions::new().read(true).custom_flags(libc::O_PATH).open(&*mountpoint.to_string_lossy())?;
        std::os::unix::fs::chroot(".")?;
        enter(&target)?;
        mount(c".")
    })
}

/// For work that changes what a thread shares with its process.
pub fn on_own_thread(work: impl FnOnce() -> io::Result<()> + Send) -> io::Result<()> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, work)?;
        thread.join().unwrap_or_else(|_| Err(io::ErrorKind::Other.into()))
    })
}

pub fn checked(result: impl Into<i64>) -> io::Result<i32> {
    let result = result.into();
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result as i32) }
}

fn enter(directory: &File) -> io::Result<()> {
    // SAFETY: the call takes no pointers.
    checked(unsafe { libc::fchdir(directory.as_raw_fd()) }).map(drop)
}

fn new_tmpfs() -> io::Result<File> {
    // SAFETY: the name is terminated, this command reads no key or value, and nothing else has the
    // new descriptors.
    unsafe {
        let context = File::from_raw_fd(checked(libc::syscall(libc::SYS_fsopen, c"tmpfs".as_ptr(), CLOSE_ON_EXEC))?);
        checked(libc::syscall(libc::SYS_fsconfig, context.as_raw_fd(), FSCONFIG_CMD_CREATE, 0usize, 0usize, 0))?;
        Ok(File::from_raw_fd(checked(libc::syscall(libc::SYS_fsmount, context.as_raw_fd(), CLOSE_ON_EXEC, 0))?))
    }
}

/// Makes `node` a loop device on an empty file in memory. It is free again after its last close.
fn attach(node: &str) -> io::Result<File> {
    let control = File::open("/dev/loop-control")?;
    // SAFETY: the name is terminated, and nothing else has the new descriptor.
    let empty = unsafe { File::from_raw_fd(checked(libc::memfd_create(c"cfs-mount".as_ptr(), libc::MFD_CLOEXEC))?) };
    let config = Config { fd: empty.as_raw_fd() as u32, flags: LO_FLAGS_AUTOCLEAR, ..Config::default() };
    for _ in 0..ATTEMPTS_MAX {
        // SAFETY: the request takes no argument.
        make_node(node, checked(unsafe { libc::ioctl(control.as_raw_fd(), LOOP_CTL_GET_FREE as _, 0) })?)?;
        let attached = OpenOptions::new().read(true).write(true).open(node).and_then(|device| {
            // SAFETY: the kernel reads the 304 bytes of struct loop_config.
            checked(unsafe { libc::ioctl(device.as_raw_fd(), LOOP_CONFIGURE as _, &raw const config) })?;
            // Some kernels mount no device that is open for writing.
            File::open(node)
        });
        match attached {
            Err(error) if matches!(error.raw_os_error(), Some(libc::EBUSY | libc::ENXIO)) => fs::remove_file(node)?,
            result => return result,
        }
    }
    Err(io::Error::from_raw_os_error(libc::EBUSY))
}

/// The minor number is not the number of the device where loop devices can have partitions.
fn make_node(node: &str, number: i32) -> io::Result<()> {
    let numbers = fs::read_to_string(format!("/sys/block/loop{number}/dev"))?;
    let parsed = numbers.trim().split_once(':').and_then(|(major, minor)| major.parse().ok().zip(minor.parse().ok()));
    let (major, minor) = parsed.ok_or(io::ErrorKind::InvalidData)?;
    let path = CString::new(node)?;
    // SAFETY: the path is terminated.
    checked(unsafe { libc::mknod(path.as_ptr(), libc::S_IFBLK | 0o600, libc::makedev(major, minor)) }).map(drop)
}
