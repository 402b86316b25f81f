//! The layouts of NVMe that passthrough needs: commands, statuses, and three replies of a device.
//!
//! A command as Linux takes it (`struct nvme_uring_cmd`; an ioctl takes the same 72 bytes):
//! | byte | 0 | 4 | 24 | 36 | 40 to 55 |
//! |---|---|---|---|---|---|
//! | field | opcode | namespace | address | bytes, or views | dwords 10 to 13 |
//!
//! The fields of a command have the byte order of the machine. Replies are little-endian.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, RawFd};

use io_uring::{opcode, squeue, types};

const WRITE: u8 = 0x01;
const READ: u8 = 0x02;
const IDENTIFY: u8 = 0x06;
const IO_MANAGEMENT_RECEIVE: u8 = 0x12;
/// The directive type of dword 12. The upper half of dword 13 is then a placement identifier.
const DATA_PLACEMENT: u32 = 2 << 20;

const NVME_IOCTL_ID: u32 = 0x4e40;
const NVME_IOCTL_ADMIN_CMD: u32 = 0xc048_4e41;
const NVME_IOCTL_IO_CMD: u32 = 0xc048_4e43;
const NVME_URING_CMD_IO_VEC: u32 = 0xc048_4e81;

const REPLY_BYTES: usize = 4096;
type Reply = [u8; REPLY_BYTES];

/// See the module.
#[derive(Clone, Copy, Debug, Default)]
pub struct Command {
    opcode: u8,
    namespace: u32,
    address: u64,
    length: u32,
    dwords: [u32; 4],
}

impl Command {
    /// A read or a write of 1 to 65536 blocks. Only a write takes the placement.
    pub fn transfer(is_write: bool, namespace: u32, block: u64, block_count: u32, placement: Option<u16>) -> Self {
        assert!((1..=1 << 16).contains(&block_count), "the count of blocks fits its 16 bits");
        let (directive, identifier) = placement.filter(|_| is_write).map_or((0, 0), |id| (DATA_PLACEMENT, u32::from(id) << 16));
        let dwords = [block as u32, (block >> 32) as u32, directive | (block_count - 1), identifier];
        Self { opcode: if is_write { WRITE } else { READ }, namespace, dwords, ..Self::default() }
    }

    fn bytes(&self) -> [u8; 80] {
        let mut bytes = [0; 80];
        bytes[0] = self.opcode;
        bytes[4..8].copy_from_slice(&self.namespace.to_ne_bytes());
        bytes[24..32].copy_from_slice(&self.address.to_ne_bytes());
        bytes[36..40].copy_from_slice(&self.length.to_ne_bytes());
        for (place, dword) in bytes[40..].chunks_exact_mut(4).zip(self.dwords) {
            place.copy_from_slice(&dword.to_ne_bytes());
        }
        bytes
    }

    /// The entry points to `views`. It must pass `ViewPages` before it is submitted.
    pub fn entry(self, generic: RawFd, views: &[libc::iovec]) -> squeue::Entry128 {
        let command = Self { address: views.as_ptr() as u64, length: views.len() as u32, ..self };
        opcode::UringCmd80::new(types::Fd(generic), NVME_URING_CMD_IO_VEC).cmd(command.bytes()).build()
    }

    /// Sends a command that only reads, and waits for it.
    fn ask(self, generic: &File, request: u32) -> io::Result<Reply> {
        let mut reply = [0; REPLY_BYTES];
        let mut bytes = Self { address: reply.as_mut_ptr() as u64, length: REPLY_BYTES as u32, ..self }.bytes();
        // SAFETY: the kernel uses 72 bytes of the command and at most the reply, before it returns.
        match unsafe { libc::ioctl(generic.as_raw_fd(), request as _, bytes.as_mut_ptr()) } {
            0 => Ok(reply),
            ..0 => Err(io::Error::last_os_error()),
            status => Err(error_of(status)),
        }
    }
}

/// The entry with another address of its views. Also returns where they were, and their count.
pub fn with_views_at(entry: squeue::Entry128, views: *const libc::iovec) -> (squeue::Entry128, *const libc::iovec, usize) {
    const COMMAND_AT: usize = 48;
    // SAFETY: an entry is the 128 initialised bytes that the kernel reads.
    let mut bytes: [u8; 128] = unsafe { std::mem::transmute(entry) };
    let (address, count) = (u64::from_ne_bytes(field(&bytes, COMMAND_AT + 24)), u32::from_ne_bytes(field(&bytes, COMMAND_AT + 36)));
    bytes[COMMAND_AT + 24..][..8].copy_from_slice(&(views as u64).to_ne_bytes());
    // SAFETY: as above.
    (unsafe { std::mem::transmute::<[u8; 128], squeue::Entry128>(bytes) }, address as *const libc::iovec, count as usize)
}

/// For the result of a command that is not 0. A positive one is a status, and counts no bytes.
pub fn error_of(result: i32) -> io::Error {
    if result < 0 { io::Error::from_raw_os_error(-result) } else { io::Error::other(format!("NVMe status {result:#x}")) }
}

/// Whether the next command would fail in the same way, wherever it goes on the device.
pub fn is_refusal(result: i32) -> bool {
    const TYPE_AND_CODE: i32 = 0x7ff;
    const INVALID_OPCODE: i32 = 1;
    const INVALID_FIELD: i32 = 2;
    match result {
        ..0 => matches!(-result, libc::EOPNOTSUPP | libc::ENOTTY | libc::EINVAL | libc::EACCES | libc::EPERM),
        _ => matches!(result & TYPE_AND_CODE, INVALID_OPCODE | INVALID_FIELD),
    }
}

/// The number of the namespace that a generic device leads to.
pub fn namespace_of(generic: &File) -> io::Result<u32> {
    // SAFETY: the request takes no argument.
    let result = unsafe { libc::ioctl(generic.as_raw_fd(), NVME_IOCTL_ID as _) };
    u32::try_from(result).map_err(|_| io::Error::last_os_error())
}

/// How a namespace is formatted.
#[derive(Debug, PartialEq, Eq)]
pub struct Format {
    pub block_count: u64,
    /// The logarithm of the bytes of a block.
    pub block_shift: u8,
    /// Also true with protection information.
    pub has_metadata: bool,
}

impl Format {
    pub fn ask(generic: &File, namespace: u32) -> io::Result<Self> {
        Command { opcode: IDENTIFY, namespace, ..Command::default() }.ask(generic, NVME_IOCTL_ADMIN_CMD).map(|reply| Self::parse(&reply))
    }

    /// NSZE is at byte 0, FLBAS at 26, DPS at 29. The formats begin at 128, with 4 bytes each.
    fn parse(reply: &Reply) -> Self {
        let format = 128 + 4 * usize::from((reply[26] & 0x0f) | ((reply[26] & 0x60) >> 1));
        Self {
            block_count: u64::from_le_bytes(field(reply, 0)),
            block_shift: reply[format + 2],
            has_metadata: field(reply, format) != [0, 0] || reply[29] & 7 != 0,
        }
    }
}

/// One placement identifier for each reclaim unit handle of the namespace. Empty without FDP.
pub fn ask_placements(generic: &File, namespace: u32) -> io::Result<Vec<u16>> {
    const CONTROLLER: u32 = 1;
    const HANDLE_STATUS: u32 = 1;
    const CTRATT_AT: usize = 96;
    const HAS_FDP: u32 = 1 << 19;
    let identify = Command { opcode: IDENTIFY, dwords: [CONTROLLER, 0, 0, 0], ..Command::default() };
    if u32::from_le_bytes(field(&identify.ask(generic, NVME_IOCTL_ADMIN_CMD)?, CTRATT_AT)) & HAS_FDP == 0 {
        return Ok(Vec::new());
    }
    let dwords = [HANDLE_STATUS, REPLY_BYTES as u32 / 4 - 1, 0, 0];
    let receive = Command { opcode: IO_MANAGEMENT_RECEIVE, namespace, dwords, ..Command::default() };
    receive.ask(generic, NVME_IOCTL_IO_CMD).map(|reply| parse_placements(&reply))
}

/// The count is at byte 14. A descriptor has 32 bytes, and begins with identifier and handle.
/// A handle has a descriptor for each reclaim group.
fn parse_placements(reply: &Reply) -> Vec<u16> {
    let count = u16::from_le_bytes(field(reply, 14));
    let mut handles = std::collections::BTreeSet::<[u8; 2]>::new();
    let descriptors = reply[16..].chunks_exact(32).take(count.into());
    descriptors.filter(|bytes| handles.insert(field(bytes, 2))).map(|bytes| u16::from_le_bytes(field(bytes, 0))).collect()
}

fn field<const BYTES: usize>(bytes: &[u8], at: usize) -> [u8; BYTES] {
    std::array::from_fn(|index| bytes[at + index])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses_and_errors_are_told_apart() {
        let do_not_retry = 0x4000;
        for refusal in [1, 2, do_not_retry | 1, do_not_retry | 2, -libc::EOPNOTSUPP, -libc::EACCES] {
            assert!(is_refusal(refusal), "{refusal:#x}");
        }
        // Not ready, an unrecovered read, a write fault, two errors of the path, and a reset.
        for passing in [0x82, do_not_retry | 0x281, 0x280, 0x301, 0x302, -libc::EINTR, -libc::EIO, -libc::ENOMEM] {
            assert!(!is_refusal(passing), "{passing:#x}");
        }
        assert_eq!(error_of(0x4002).to_string(), "NVMe status 0x4002");
        assert_eq!(error_of(-libc::EIO).raw_os_error(), Some(libc::EIO));
    }

    #[test]
    fn the_format_in_use_counts() {
        let mut reply = [0; REPLY_BYTES];
        reply[..8].copy_from_slice(&(5_u64 << 32).to_le_bytes());
        reply[128..136].copy_from_slice(&[0, 0, 9, 0, 8, 0, 9, 0]);
        reply[128 + 4 * 17 + 2] = 12;
        let with = |flbas, dps| {
            let mut reply = reply;
            (reply[26], reply[29]) = (flbas, dps);
            Format::parse(&reply)
        };
        assert_eq!(with(0, 0), Format { block_count: 5 << 32, block_shift: 9, has_metadata: false });
        assert_eq!(with(0x21, 0), Format { block_count: 5 << 32, block_shift: 12, has_metadata: false });
        assert!(with(1, 0).has_metadata && with(0x11, 0).has_metadata && with(0, 1).has_metadata);
    }

    #[test]
    fn a_handle_counts_once_with_any_number_of_reclaim_groups() {
        let mut reply = [0; REPLY_BYTES];
        for (index, descriptor) in [[0, 0, 4, 0], [0, 0x80, 4, 0], [1, 0, 6, 0], [1, 0x80, 6, 0], [2, 0, 7, 0]].iter().enumerate() {
            reply[16 + 32 * index..][..4].copy_from_slice(descriptor);
        }
        assert_eq!(parse_placements(&reply), []);
        reply[14] = 4;
        assert_eq!(parse_placements(&reply), [0, 1]);
        reply[15] = 0xff;
        assert_eq!(parse_placements(&reply)[..3], [0, 1, 2]);
    }
}
