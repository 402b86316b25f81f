//! Loads the library that is built from encrypted_env.cc. It stays for the life of the process.

use crate::Result;
use crate::ffi::Handle;
use std::ffi::{CStr, CString};
use std::mem::transmute;

type EncryptFiles = unsafe extern "C" fn(options: Handle, key: *const [u8; 32]) -> Handle;
type DestroyEnv = unsafe extern "C" fn(env: Handle);

pub struct Encryption {
    pub(crate) encrypt_files: EncryptFiles,
    pub(crate) destroy_env: DestroyEnv,
}

impl Encryption {
    pub fn load(library: &str) -> Result<Self> {
        let path = CString::new(library).map_err(|reason| reason.to_string())?;
        // SAFETY: all names are C strings, and encrypted_env.cc gives both functions these types.
        unsafe {
            let library = libc::dlopen(path.as_ptr(), libc::RTLD_NOW);
            if library.is_null() {
                return Err(CStr::from_ptr(libc::dlerror()).to_string_lossy().into_owned());
            }
            let [encrypt, destroy] = [c"cfs_encrypt_files", c"cfs_destroy_env"].map(|name| libc::dlsym(library, name.as_ptr()));
            if encrypt.is_null() || destroy.is_null() {
                return Err("it was built with a RocksDB before version 7".to_owned());
            }
            Ok(Self { encrypt_files: transmute::<Handle, EncryptFiles>(encrypt), destroy_env: transmute::<Handle, DestroyEnv>(destroy) })
        }
    }
}
