//! MIT's GSSAPI library (RFC 2744). It is loaded at its first use, so cfs runs without it.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

pub type Handle = *mut c_void;

#[repr(C)]
pub struct Bytes(usize, *const u8);

impl Bytes {
    /// The result must not outlive the bytes.
    pub fn of(bytes: &[u8]) -> Bytes {
        Bytes(bytes.len(), bytes.as_ptr())
    }

    pub fn of_writable(bytes: &mut [u8]) -> Bytes {
        Bytes(bytes.len(), bytes.as_mut_ptr())
    }
}

/// A part of a token that is made in place.
#[repr(C)]
pub struct Piece {
    pub kind: u32,
    pub length: usize,
    pub address: *mut u8,
}

#[repr(C)]
pub struct Oid(u32, *const u8);
#[repr(C)]
pub struct OidSet(pub usize, pub *const Oid);
/// Pairs of a key and a value.
#[repr(C)]
pub struct Store(pub u32, pub *const [*const c_char; 2]);
/// Two addresses with their types, which nobody uses, and the data of the application.
#[repr(C)]
pub struct Bindings(u32, Bytes, u32, Bytes, Bytes);

impl Bindings {
    pub fn of(data: &[u8]) -> Option<Bindings> {
        (!data.is_empty()).then(|| Bindings(0, Bytes(0, null()), 0, Bytes(0, null()), Bytes::of(data)))
    }
}

/// 1.2.840.113554.1.2.2
pub const KERBEROS: &Oid = &Oid(9, b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02".as_ptr());
/// 1.2.840.113554.1.2.1.4: a name of the form SERVICE@HOST.
pub const HOST_BASED: &Oid = &Oid(10, b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04".as_ptr());

/// `major` is 0 if the library cannot be loaded.
#[derive(Clone, Debug)]
pub struct Failure {
    pub major: u32,
    pub minor: u32,
    pub text: String,
}

impl Failure {
    /// GSS_S_FAILURE, for what this crate rejects itself.
    pub fn other(text: &str) -> Failure {
        Failure { major: 13 << 16, minor: 0, text: text.to_owned() }
    }
}

/// Each function takes the place for its minor status first, and returns the major one.
macro_rules! functions {
    ($($name:ident($($argument:ty),*);)*) => {
        pub struct Library {
            $(pub $name: unsafe extern "C" fn(*mut u32, $($argument),*) -> u32,)*
        }

        fn load() -> Option<Library> {
            // SAFETY: the name ends with a zero. The library is never closed.
            let file = std::ptr::NonNull::new(unsafe { libc::dlopen(c"libgssapi_krb5.so.2".as_ptr(), libc::RTLD_NOW) })?;
            Some(Library {
                // SAFETY: the headers declare the symbol with this type. Null becomes None.
                $($name: unsafe {
                    let symbol = libc::dlsym(file.as_ptr(), concat!("gss_", stringify!($name), "\0").as_ptr().cast());
                    std::mem::transmute::<Handle, Option<unsafe extern "C" fn(*mut u32, $($argument),*) -> u32>>(symbol)?
                },)*
            })
        }
    };
}

functions! {
    import_name(&Bytes, &Oid, &mut Handle);
    display_name(Handle, &mut Output, Handle);
    localname(Handle, &Oid, &mut Output);
    acquire_cred_from(Handle, u32, &OidSet, c_int, &Store, &mut Handle, Handle, Handle);
    init_sec_context(Handle, &mut Handle, Handle, &Oid, u32, u32, Option<&Bindings>, &Bytes, Handle, &mut Output, &mut u32, Handle);
    accept_sec_context(&mut Handle, Handle, &Bytes, Option<&Bindings>, &mut Handle, Handle, &mut Output, &mut u32, &mut u32, Handle);
    export_sec_context(&mut Handle, &mut Output);
    import_sec_context(&Bytes, &mut Handle);
    get_mic(Handle, u32, &Bytes, &mut Output);
    verify_mic(Handle, &Bytes, &Bytes, Handle);
    wrap_iov_length(Handle, c_int, u32, &mut c_int, &mut [Piece; 4], c_int);
    wrap_iov(Handle, c_int, u32, &mut c_int, &mut [Piece; 4], c_int);
    unwrap(Handle, &Bytes, &mut Output, &mut c_int, Handle);
    display_status(u32, c_int, Option<&Oid>, &mut u32, &mut Output);
    release_buffer(&mut Output);
    release_name(&mut Handle);
    release_cred(&mut Handle);
    delete_sec_context(&mut Handle, Handle);
}

fn library() -> Result<&'static Library, Failure> {
    static LOADED: OnceLock<Result<Library, Failure>> = OnceLock::new();
    let missing = || {
        // SAFETY: dlerror returns null, or a text that is valid until the next call of the loader.
        let text = unsafe { libc::dlerror().as_ref().map(|first| CStr::from_ptr(first).to_string_lossy().into_owned()) };
        Failure { major: 0, minor: 0, text: text.unwrap_or_default() }
    };
    LOADED.get_or_init(|| load().ok_or_else(missing)).as_ref().map_err(Failure::clone)
}

/// Runs one function, and returns the supplementary bits of its status.
pub fn call(function: impl FnOnce(&Library, *mut u32) -> u32) -> Result<u32, Failure> {
    let (gss, mut minor) = (library()?, 0);
    let major = function(gss, &raw mut minor);
    if major >> 16 == 0 {
        return Ok(major);
    }
    // Errors of Kerberos are negative. The library keeps their details for this thread only.
    let (status, kind) = if (minor as i32) < 0 || major >> 16 == 13 { (minor, 2) } else { (major, 1) };
    let mut text = Output::default();
    // SAFETY: all pointers are to locals.
    unsafe { (gss.display_status)(&mut 0, status, kind, None, &mut 0, &mut text) };
    Err(Failure { major, minor, text: String::from_utf8_lossy(text.bytes()).into_owned() })
}

/// Bytes that the library has allocated.
#[repr(transparent)]
pub struct Output(Bytes);

impl Default for Output {
    fn default() -> Output {
        Output(Bytes(0, null()))
    }
}

impl Output {
    pub fn bytes(&self) -> &[u8] {
        let Bytes(length, address) = self.0;
        // SAFETY: the library has set both, and only `drop` frees the bytes.
        if address.is_null() { &[] } else { unsafe { std::slice::from_raw_parts(address, length) } }
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // SAFETY: the buffer is empty, or the library has allocated it.
        let _ = library().map(|gss| unsafe { (gss.release_buffer)(&mut 0, self) });
    }
}

pub enum Kind {
    Name,
    Credential,
    Context,
}

/// An object of the library, or null.
pub struct Owned(pub Handle, Kind);

// SAFETY: the objects belong to no thread. `Owned` is not Sync, so one thread uses each at a time.
unsafe impl Send for Owned {}

impl Owned {
    pub fn new(kind: Kind) -> Owned {
        Owned(null_mut(), kind)
    }
}

impl Drop for Owned {
    fn drop(&mut self) {
        let (false, Ok(gss)) = (self.0.is_null(), library()) else { return };
        // SAFETY: the handle is an object of this kind, and nobody else has it.
        unsafe {
            match self.1 {
                Kind::Name => (gss.release_name)(&mut 0, &mut self.0),
                Kind::Credential => (gss.release_cred)(&mut 0, &mut self.0),
                Kind::Context => (gss.delete_sec_context)(&mut 0, &mut self.0, null_mut()),
            }
        };
    }
}
