//! The parsers, the tags, and the rules of time. disk-store.test.ts tests the store as a whole.

use crate::blocks::{Placing, Reason};
use crate::format::{BLOCK_TAGS_BYTES, Block, Id, PIECE_BYTES, TAG_BYTES, parse_name, parse_pointer};
use crate::ghosts::{ABANDONED_MS, Ghosts};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt;

#[test]
fn a_changed_name_is_foreign_or_exact() {
    for suffix in ["", ".data", ".tags", ".new", "-4294967295"] {
        let name = format!("{}{suffix}", Id::of_pin(suffix));
        assert!(parse_name(name.as_ref()).is_some() != parse_pointer(&name).is_some());
        for (at, byte) in (0..name.len()).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
            let mut changed = name.clone().into_bytes();
            changed[at] = byte;
            for bytes in [&changed[..], &changed[..at]] {
                if let Some((id, kind)) = parse_name(OsStr::from_bytes(bytes)) {
                    assert_eq!(format!("{id}{}", kind.suffix()).as_bytes(), bytes);
                }
                if let Some((id, _)) = parse_pointer(&String::from_utf8_lossy(bytes)) {
                    assert!(bytes.starts_with(format!("{id}-").as_bytes()));
                }
            }
        }
    }
}

#[test]
fn a_tag_holds_only_at_its_position() {
    let block = Block::new(b"name", 2 * PIECE_BYTES, None);
    let mut buffer = vec![7; block.file_bytes()];
    assert!(block.seal(&mut buffer));
    let mut tags: [u8; BLOCK_TAGS_BYTES] = *buffer[block.size_bytes..].first_chunk().unwrap();
    assert!(block.unseal(1, &mut buffer[..PIECE_BYTES], &mut tags));
    tags.copy_within(..TAG_BYTES, TAG_BYTES);
    assert!(!block.unseal(1, &mut buffer[..PIECE_BYTES], &mut tags));
}

#[test]
fn each_miss_may_evict_more() {
    let path = std::env::temp_dir().join(format!("cfs-ghosts-{}", std::process::id()));
    let ghosts = Ghosts::new(File::create_new(&path).unwrap(), 16 << 20);
    fs::remove_file(path).unwrap();
    let (id, start_ms, hour_ms) = (Id::of_pin("a"), 1 << 40, 3_600_000);
    assert_eq!(ghosts.note_miss(id, &(0..4096), start_ms), start_ms - ABANDONED_MS);
    assert_eq!(ghosts.note_miss(id, &(4096..8192), start_ms + 1), 0);
    assert_eq!(ghosts.note_miss(id, &(0..4096), start_ms + hour_ms), start_ms - 7 * hour_ms);
    assert_eq!(ghosts.note_miss(id, &(0..4096), start_ms + 2 * hour_ms), start_ms);
}

#[test]
fn a_reservation_outlasts_one_sweep_but_not_two() {
    let path = std::env::temp_dir().join(format!("cfs-reservation-{}", std::process::id()));
    fs::create_dir(&path).unwrap();
    let directory = crate::Directory::open(&path, 32 << 20, std::sync::Arc::default()).unwrap();
    assert!(directory.reserve(Id(0), 1 << 20, 0).unwrap());
    let used_bytes = [(); 2].map(|()| directory.sweep(0).map(|_| directory.ledger.total().used_bytes).unwrap());
    fs::remove_dir_all(path).unwrap();
    assert_eq!(used_bytes, [1 << 20, 0]);
}

#[test]
fn writers_that_take_each_others_room_and_victims_all_store() {
    let path = std::env::temp_dir().join(format!("cfs-rivals-{}", std::process::id()));
    fs::create_dir(&path).unwrap();
    let count_refusals = |writer: usize| {
        let directory = crate::Directory::open(&path, 512 << 10, std::sync::Arc::default()).unwrap();
        let placing = Placing { reason: Reason::Warmup, pin: None, whole: None };
        let blocks = (0..1500).map(|index| Block::new(format!("{writer} {index}").as_bytes(), 4000, None));
        blocks.filter(|block| !directory.put(block, &placing, &mut vec![0; block.file_bytes()]).unwrap()).count()
    };
    let refusals =
        std::thread::scope(|scope| [0, 1, 2, 3].map(|writer| scope.spawn(move || count_refusals(writer))).map(|thread| thread.join()));
    fs::remove_dir_all(path).unwrap();
    assert_eq!(refusals.map(Result::unwrap), [0; 4]);
}
