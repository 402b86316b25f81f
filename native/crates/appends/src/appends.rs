//! Reads the appends of a batch, and writes their replies.
//!
//! The formats are those of batch-format.ts in rpc, peer-batch-format.ts and envelope-format.ts in
//! replication, and message-format.ts in raft-ts. None always means: TypeScript has to look at it.

use crate::crc32c;
use cfs_wire::{message_start, push_varint};

const BODY_TAG: u8 = 0x0a;
const BATCH_VERSION: u8 = 1;
const ITEM_RAFT: u8 = 1;
const ITEM_PAYLOADS: u8 = 2;
const MESSAGE_VERSION: u8 = 1;
const APPEND: u8 = 3;
const APPEND_REPLY: u8 = 4;
pub const COMMAND: u8 = 1;
const FORM_PLAIN: u8 = 1;
const FORM_PAYLOAD: u8 = 2;
const SAFE_MAX: u64 = (1 << 53) - 1;

/// A replica whose last entry is of the current term, and which lacks no payload.
#[derive(Clone, Debug, PartialEq)]
pub struct Follower {
    pub group: u64,
    pub replica: u64,
    pub leader: u64,
    /// The node of the leader.
    pub peer: u64,
    pub term: u64,
    pub last_index: u64,
    /// The highest ones that the leader has named.
    pub commit: u64,
    pub gate: u64,
}

pub struct Entry<'a> {
    pub index: u64,
    pub data: &'a [u8],
    pub payload: Option<&'a [u8]>,
}

pub struct Append<'a> {
    /// As it is after the append.
    pub follower: Follower,
    pub entries: Vec<Entry<'a>>,
}

/// Group, index and term, and the bytes.
type Payloads<'a> = Vec<([u64; 3], &'a [u8])>;

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    fn u32(&mut self) -> Option<u32> {
        Some(u32::from_le_bytes(self.0.split_off(..4)?.try_into().ok()?))
    }

    fn varint(&mut self) -> Option<u64> {
        let mut value = 0;
        for shift in (0..56).step_by(7) {
            let byte = self.byte()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return (value <= SAFE_MAX).then_some(value);
            }
        }
        None
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.varint()?).ok()?;
        self.0.split_off(..length)
    }
}

fn require(is_true: bool) -> Option<()> {
    is_true.then_some(())
}

/// The head of a message that has one frame without a payload.
pub fn batch_of(message: &[u8]) -> Option<&[u8]> {
    let mut reader = Reader(message);
    require(reader.byte()? == BODY_TAG)?;
    let mut body = Reader(reader.bytes()?);
    let (head_bytes, payload_bytes) = (body.u32()?, body.u32()?);
    (reader.0.is_empty() && payload_bytes == 0 && head_bytes as usize == body.0.len()).then_some(body.0)
}

/// The batch must have entries, at most one append for a group, and only the payloads of these.
pub fn appends_of<'a>(batch: &'a [u8], peer: u64, followers: &[Follower]) -> Option<Vec<Append<'a>>> {
    let mut reader = Reader(batch);
    let (mut appends, mut payloads) = (Vec::<Append>::new(), Payloads::new());
    require(reader.byte()? == BATCH_VERSION)?;
    while let Some(kind) = reader.byte() {
        let group = reader.varint()?;
        let follower = followers.iter().find(|follower| follower.group == group && follower.peer == peer)?;
        require(appends.iter().all(|append| append.follower.group != group))?;
        match kind {
            ITEM_RAFT => appends.push(read_append(&mut reader, follower.clone(), &mut payloads)?),
            ITEM_PAYLOADS => {
                for _ in 0..reader.varint()? {
                    payloads.push(([group, reader.varint()?, reader.varint()?], reader.bytes()?));
                }
            }
            _ => return None,
        }
    }
    (payloads.is_empty() && appends.iter().any(|append| !append.entries.is_empty())).then_some(appends)
}

fn read_append<'a>(reader: &mut Reader<'a>, mut follower: Follower, payloads: &mut Payloads<'a>) -> Option<Append<'a>> {
    let Follower { group, replica, leader, term, last_index, .. } = follower;
    let (gate, _held) = (reader.varint()?, reader.varint()?);
    require([reader.byte()?, reader.byte()?] == [MESSAGE_VERSION, APPEND])?;
    for expected in [leader, replica, term, last_index, term] {
        require(reader.varint()? == expected)?;
    }
    follower.gate = follower.gate.max(gate);
    follower.commit = follower.commit.max(reader.varint()?);
    follower.last_index += reader.varint()?;
    require(follower.last_index <= SAFE_MAX)?;
    let mut entries = Vec::new();
    for index in last_index + 1..=follower.last_index {
        let (term_step, kind, data) = (reader.varint()?, reader.byte()?, reader.bytes()?);
        require(term_step == 0 && kind == COMMAND)?;
        let payload = payloads.iter().position(|(name, _)| *name == [group, index, term]).map(|at| payloads.swap_remove(at).1);
        let mut envelope = Reader(data);
        require(match envelope.byte()? {
            FORM_PLAIN => payload.is_none(),
            FORM_PAYLOAD => {
                let promised = (envelope.varint()?, envelope.u32()?);
                // Up to the gate, enough other nodes have the payload.
                payload.map_or(index <= gate, |bytes| (bytes.len() as u64, crc32c(bytes)) == promised)
            }
            _ => false,
        })?;
        entries.push(Entry { index, data, payload });
    }
    Some(Append { follower, entries })
}

/// A whole gRPC message that acknowledges the appends with their payloads.
pub fn reply_to(appends: &[Append]) -> Vec<u8> {
    let mut batch = vec![BATCH_VERSION];
    for Append { follower, .. } in appends {
        let &Follower { group, replica, leader, term, last_index, .. } = follower;
        let (gate, flags, hint) = (0, 0, 0);
        // A byte below 128 is its own varint.
        let item = [ITEM_RAFT.into(), group, gate, last_index];
        let message = [MESSAGE_VERSION.into(), APPEND_REPLY.into(), replica, leader, term, flags, last_index, hint, hint];
        item.into_iter().chain(message).for_each(|number| push_varint(&mut batch, number));
    }
    [message_start(batch.len(), 0), batch].concat()
}
