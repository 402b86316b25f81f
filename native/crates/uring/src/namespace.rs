//! The part of an NVMe namespace that a lane may use, and the commands for a transfer there.
//!
//! Invariant: no command reaches a block outside that part. The kernel does not check this.

use std::fs::File;
use std::os::fd::AsRawFd;

use io_uring::squeue::Entry128;

use crate::flight::{Flight, Operation};
use crate::nvme::Command;

/// Commands carry only whole pages of this size. So a page is at most one segment for the device.
pub const PAGE_BYTES: u64 = 4096;
/// The length of a transfer must fit the result of an engine.
const TRANSFER_BYTES_MAX: u64 = 1 << 30;

/// See the module.
#[derive(Debug)]
pub struct Namespace {
    /// /dev/ngXnY
    pub generic: File,
    pub id: u32,
    /// 9 to 12.
    pub block_shift: u8,
    /// Where the partition begins, or 0.
    pub first_block: u64,
    pub size_bytes: u64,
    /// Whole pages, one at least.
    pub command_bytes_max: u64,
    /// The placement identifier of writes, or why they have none.
    pub placement: Result<u16, String>,
}

impl Namespace {
    /// Whether commands can carry the request. The block layer answers all others.
    pub fn takes(&self, flight: &Flight) -> bool {
        let is_aligned = |number: u64| number.is_multiple_of(PAGE_BYTES);
        flight.operation.moves_bytes()
            && (1..=TRANSFER_BYTES_MAX).contains(&flight.remaining())
            && flight.offset().checked_add(flight.remaining()).is_some_and(|end| end <= self.size_bytes)
            && is_aligned(flight.offset())
            && flight.views().iter().all(|view| view.iov_len > 0 && is_aligned(view.iov_base as u64 | view.iov_len as u64))
    }

    /// Replaces both vectors. The entries point into `views`, which must then stay as it is.
    pub fn split(&self, flight: &Flight, views: &mut Vec<libc::iovec>, entries: &mut Vec<Entry128>) {
        assert!(self.takes(flight), "a command stays within its partition");
        let bytes_max = self.command_bytes_max as usize;
        views.clear();
        let mut done = 0;
        for mut rest in flight.views().iter().copied() {
            while rest.iov_len > 0 {
                let length = rest.iov_len.min(bytes_max - done % bytes_max);
                views.push(libc::iovec { iov_base: rest.iov_base, iov_len: length });
                rest = libc::iovec { iov_base: rest.iov_base.wrapping_byte_add(length), iov_len: rest.iov_len - length };
                done += length;
            }
        }
        entries.clear();
        let (is_write, placement) = (flight.operation == Operation::Write, self.placement.as_ref().ok().copied());
        let (mut block, mut first, mut bytes) = (self.first_block + (flight.offset() >> self.block_shift), 0, 0);
        for (index, view) in views.iter().enumerate() {
            bytes += view.iov_len;
            if bytes == bytes_max || index + 1 == views.len() {
                let block_count = (bytes >> self.block_shift) as u32;
                let command = Command::transfer(is_write, self.id, block, block_count, placement);
                entries.push(command.entry(self.generic.as_raw_fd(), &views[first..=index]));
                (block, first, bytes) = (block + u64::from(block_count), index + 1, 0);
            }
        }
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::flight::ForeignView;

    const PAGE: usize = PAGE_BYTES as usize;

    /// 64 pages, and 4 for a command. No file but a generic device takes NVMe commands.
    pub fn namespace(generic: &str) -> Namespace {
        let (generic, placement) = (File::open(generic).expect("the file opens"), Err("the device has no FDP".to_owned()));
        Namespace { generic, id: 7, block_shift: 9, first_block: 0, size_bytes: 64 << 12, command_bytes_max: 4 << 12, placement }
    }

    fn flight(operation: Operation, offset: u64, views: &[(usize, usize)]) -> Flight {
        let views: Vec<_> = views.iter().map(|&(address, length)| ForeignView { address: address as *mut u8, length }).collect();
        let mut flight = Flight::default();
        flight.begin(operation, -1, offset, &views);
        flight
    }

    /// What the kernel finds in an entry: opcode, dwords 10 to 13, and the views in pages.
    type Seen = (u8, [u32; 4], Vec<(usize, usize)>);

    fn submitted(namespace: &Namespace, flight: &Flight) -> Vec<Seen> {
        let (mut views, mut entries) = (Vec::new(), Vec::new());
        namespace.split(flight, &mut views, &mut entries);
        let read = |entry: Entry128| {
            // SAFETY: an entry is the 128 initialised bytes that the kernel reads.
            let words: [u32; 32] = unsafe { std::mem::transmute(entry) };
            // IORING_OP_URING_CMD, the descriptor and NVME_URING_CMD_IO_VEC.
            assert_eq!(words[..3], [46, namespace.generic.as_raw_fd() as u32, 0xc048_4e81]);
            let command = &words[12..];
            assert_eq!((command[0] >> 8, &command[1..6], command[8], &command[14..]), (0, &[7, 0, 0, 0, 0][..], 0, &[0; 6][..]));
            let address = (u64::from(command[7]) << 32 | u64::from(command[6])) as usize;
            let own = &views[(address - views.as_ptr() as usize) / size_of::<libc::iovec>()..][..command[9] as usize];
            let pages = own.iter().map(|view| (view.iov_base as usize / PAGE, view.iov_len / PAGE)).collect();
            (command[0] as u8, [command[10], command[11], command[12], command[13]], pages)
        };
        entries.into_iter().map(read).collect()
    }

    #[test]
    fn a_transfer_is_split_inside_and_between_views() {
        let views = [(100 * PAGE, PAGE), (200 * PAGE, 7 * PAGE), (300 * PAGE, 2 * PAGE), (50 * PAGE, PAGE)];
        assert_eq!(
            submitted(&namespace("/dev/null"), &flight(Operation::Write, 2 * PAGE_BYTES, &views)),
            [
                (1, [16, 0, 31, 0], vec![(100, 1), (200, 3)]),
                (1, [48, 0, 31, 0], vec![(203, 4)]),
                (1, [80, 0, 23, 0], vec![(300, 2), (50, 1)])
            ]
        );
    }

    #[test]
    fn blocks_count_from_the_start_of_the_namespace() {
        let partition = Namespace { block_shift: 12, first_block: (3 << 32) - 2, ..namespace("/dev/null") };
        assert_eq!(
            submitted(&partition, &flight(Operation::Read, PAGE_BYTES, &[(PAGE, 5 * PAGE)])),
            [(2, [u32::MAX, 2, 3, 0], vec![(1, 4)]), (2, [3, 3, 0, 0], vec![(5, 1)])]
        );
    }

    #[test]
    fn only_writes_name_their_placement() {
        let placed = Namespace { placement: Ok(0x8002), ..namespace("/dev/null") };
        let dwords = |operation| submitted(&placed, &flight(operation, 0, &[(PAGE, PAGE)]))[0].1;
        assert_eq!(dwords(Operation::Write), [0, 0, 0x0020_0007, 0x8002_0000]);
        assert_eq!(dwords(Operation::Read), [0, 0, 7, 0]);
    }

    #[test]
    fn only_whole_pages_within_the_bounds_become_commands() {
        let namespace = namespace("/dev/null");
        let takes = |offset, views: &[(usize, usize)]| namespace.takes(&flight(Operation::Write, offset, views));
        assert!(takes(0, &[(PAGE, 64 * PAGE)]) && takes(63 * PAGE_BYTES, &[(PAGE, PAGE)]));
        for offset in [63 * PAGE_BYTES, 64 * PAGE_BYTES, u64::MAX - 4095, 512] {
            assert!(!takes(offset, &[(PAGE, 2 * PAGE)]), "{offset}");
        }
        for views in [&[(PAGE + 512, PAGE)][..], &[(PAGE, 512), (PAGE, PAGE - 512)], &[(PAGE, PAGE), (PAGE, 0)], &[]] {
            assert!(!takes(0, views), "{views:?}");
        }
        assert!(!namespace.takes(&flight(Operation::Punch, 0, &[(PAGE, PAGE)])));
    }
}
