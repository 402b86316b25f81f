//! Loads the library that is built from encrypted_env.cc. It stays for the life of the process.

use crate::Result;
use crate::ffi::Handle;
use std::ffi::{CStr, CString};
use std::mem::transmute;

type EncryptFiles = unsafe extern "C" fn(options: Handle, key: *const [u8; 32]) -> Handle;
type HintFiles = unsafe extern "C" fn(options: Handle) -> Handle;
type DestroyEnv = unsafe extern "C" fn(env: Handle);
type ApplyCipher = unsafe extern "C" fn(key: *const [u8; 32], header: *const Header, offset: u64, bytes: *mut u8, count: usize) -> bool;

const MAGIC: &[u8] = b"CFSSTAT1";
pub const HEADER_BYTES: usize = 24;
pub type Header = [u8; HEADER_BYTES];

pub struct Encryption {
    pub(crate) encrypt_files: EncryptFiles,
    pub(crate) hint_files: HintFiles,
    pub(crate) destroy_env: DestroyEnv,
    apply_cipher: ApplyCipher,
}

impl Encryption {
    pub fn load(library: &str) -> Result<Self> {
        let path = CString::new(library).map_err(|reason| reason.to_string())?;
        // SAFETY: all names are C strings, and encrypted_env.cc gives the functions these types.
        unsafe {
            let library = libc::dlopen(path.as_ptr(), libc::RTLD_NOW);
            if library.is_null() {
                return Err(CStr::from_ptr(libc::dlerror()).to_string_lossy().into_owned());
            }
            let [encrypt, hint, destroy, apply] = [c"cfs_encrypt_files", c"cfs_hint_files", c"cfs_destroy_env", c"cfs_apply_cipher"]
                .map(|name| libc::dlsym(library, name.as_ptr()));
            if encrypt.is_null() || hint.is_null() || destroy.is_null() || apply.is_null() {
                return Err("it was built with a RocksDB before version 7".to_owned());
            }
            Ok(Self {
                encrypt_files: transmute::<Handle, EncryptFiles>(encrypt),
                hint_files: transmute::<Handle, HintFiles>(hint),
                destroy_env: transmute::<Handle, DestroyEnv>(destroy),
                apply_cipher: transmute::<Handle, ApplyCipher>(apply),
            })
        }
    }

    pub(crate) fn cipher(&self, key: [u8; 32]) -> Cipher {
        Cipher { apply: self.apply_cipher, key }
    }
}

/// Gives files that RocksDB does not write the format of those that it does.
#[derive(Clone, Copy)]
pub struct Cipher {
    apply: ApplyCipher,
    key: [u8; 32],
}

impl Cipher {
    pub fn new_header() -> Result<Header> {
        let mut header: Header = random_bytes()?;
        header[..MAGIC.len()].copy_from_slice(MAGIC);
        Ok(header)
    }

    /// Encrypts or decrypts content that lies at `offset` behind the header.
    pub fn apply(&self, header: &Header, offset: u64, bytes: &mut [u8]) -> Result<()> {
        // SAFETY: all arguments outlive the call, and have the lengths that the function expects.
        let is_done = unsafe { (self.apply)(&self.key, header, offset, bytes.as_mut_ptr(), bytes.len()) };
        if is_done { Ok(()) } else { Err("IO error: AES-256-CTR has failed".to_owned()) }
    }
}

pub fn random_bytes<const N: usize>() -> Result<[u8; N]> {
    let mut bytes = [0; N];
    // SAFETY: the array has that length.
    let count = unsafe { libc::getrandom(bytes.as_mut_ptr().cast(), N, 0) };
    if count == N as isize { Ok(bytes) } else { Err(format!("IO error: getrandom: {}", std::io::Error::last_os_error())) }
}
