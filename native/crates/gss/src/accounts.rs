//! Users and groups as the name service of the machine has them. It may ask a directory server.

use std::ffi::{CStr, c_char, c_int};
use std::io::{Error, Result};
use std::mem::MaybeUninit;

/// The entry of a group has the names of all its members.
const ENTRY_BYTES_MAX: usize = 4 << 20;
/// The limit of Linux.
const GROUPS_MAX: c_int = 65_536;

type Lookup<Entry> = unsafe extern "C" fn(*const c_char, *mut Entry, *mut c_char, usize, *mut *mut Entry) -> c_int;

fn find<Entry, Ids>(lookup: Lookup<Entry>, name: &CStr, ids: fn(&Entry) -> Ids) -> Result<Option<Ids>> {
    let (mut entry, mut texts, mut found) = (MaybeUninit::uninit(), Vec::with_capacity(ENTRY_BYTES_MAX), std::ptr::null_mut());
    // SAFETY: the function writes only the entry, the pointer, and so many bytes of the texts.
    match unsafe { lookup(name.as_ptr(), entry.as_mut_ptr(), texts.as_mut_ptr(), ENTRY_BYTES_MAX, &raw mut found) } {
        // SAFETY: the pointer is null, or it points to the filled entry.
        0 | libc::ENOENT | libc::ESRCH => Ok(unsafe { found.as_ref() }.map(ids)),
        errno => Err(Error::from_raw_os_error(errno)),
    }
}

/// The user, its primary group, and then all its groups.
pub fn user_ids(name: &CStr) -> Result<Option<Vec<u32>>> {
    let Some((uid, gid)) = find(libc::getpwnam_r, name, |user| (user.pw_uid, user.pw_gid))? else { return Ok(None) };
    let (mut groups, mut count) = (vec![0; GROUPS_MAX as usize], GROUPS_MAX);
    // SAFETY: the list has room for `count` groups.
    if unsafe { libc::getgrouplist(name.as_ptr(), gid, groups.as_mut_ptr(), &raw mut count) } < 0 {
        return Err(Error::from_raw_os_error(libc::ERANGE));
    }
    Ok(Some([&[uid, gid], &groups[..count as usize]].concat()))
}

pub fn group_id(name: &CStr) -> Result<Option<u32>> {
    find(libc::getgrnam_r, name, |group| group.gr_gid)
}
