//! A list of entries, each `| key length 4 | key | value length 4 | value |`, little-endian.
//! The value length 0xffffffff has no value behind it and means a delete.

pub const DELETE: [u8; 4] = [0xff; 4];

/// Appends a key or a value.
pub fn push_field(list: &mut Vec<u8>, field: &[u8]) {
    list.extend_from_slice(&(field.len() as u32).to_le_bytes());
    list.extend_from_slice(field);
}

/// Takes the first entry from the list. None: the list ends inside it.
pub fn take_entry<'a>(list: &mut &'a [u8]) -> Option<(&'a [u8], Option<&'a [u8]>)> {
    let key = take_field(list)?;
    let Some(rest) = list.strip_prefix(&DELETE) else { return Some((key, Some(take_field(list)?))) };
    *list = rest;
    Some((key, None))
}

fn take_field<'a>(list: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = list.split_first_chunk()?;
    let (field, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *list = rest;
    Some(field)
}
