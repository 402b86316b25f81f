//! AES-256-GCM on the pieces of a cached block, by the OpenSSL that Node exports.

use crate::sectors::{
    EVP_CIPHER_CTX_free, EVP_CIPHER_CTX_new, EVP_CIPHER_fetch, EVP_CIPHER_free, EVP_CipherInit_ex2, EVP_CipherUpdate, Handle,
};
use cfs_cache::{PIECE_BYTES, TAG_BYTES};
use std::ffi::c_int;
use std::ptr::null;
use std::sync::RwLock;

unsafe extern "C" {
    fn EVP_CipherFinal_ex(context: Handle, target: *mut u8, target_bytes: *mut c_int) -> c_int;
    fn EVP_CIPHER_CTX_ctrl(context: Handle, command: c_int, length: c_int, bytes: *mut u8) -> c_int;
}

const GET_TAG: c_int = 0x10;
const SET_TAG: c_int = 0x11;

/// OpenSSL frees its tables when the process exits, and nobody joins the threads of a cache.
static IS_EXITING: RwLock<bool> = RwLock::new(false);

extern "C" fn before_exit() {
    if let Ok(mut is_exiting) = IS_EXITING.write() {
        *is_exiting = true;
    }
}

/// Handlers run in reverse order, so this one runs before that of OpenSSL.
pub fn stop_at_exit() {
    static ONCE: std::sync::Once = std::sync::Once::new();
    // SAFETY: the addon is never unloaded.
    ONCE.call_once(|| _ = unsafe { libc::atexit(before_exit) });
}

/// See `cfs_cache::Cipher`.
pub fn run(encrypts: bool, key: &[u8; 32], first_piece: usize, bytes: &mut [u8], tags: &mut [u8]) -> bool {
    assert!(tags.len() >= bytes.len().div_ceil(PIECE_BYTES) * TAG_BYTES, "each piece has a tag");
    let Some(_running) = IS_EXITING.read().ok().filter(|is_exiting| !**is_exiting) else {
        // A failure would count as damage, and remove a good block.
        loop {
            std::thread::park();
        }
    };
    let mut pieces = bytes.chunks_mut(PIECE_BYTES).zip(tags.chunks_exact_mut(TAG_BYTES)).zip(first_piece as u128..);
    // SAFETY: key, nonce and tag are long enough for this cipher, which works in place and writes
    // nothing at the end. Both handles are ours or null, and are freed once.
    unsafe {
        let (context, cipher) = (EVP_CIPHER_CTX_new(), EVP_CIPHER_fetch(null(), c"AES-256-GCM".as_ptr(), null()));
        let is_done = !context.is_null()
            && EVP_CipherInit_ex2(context, cipher, key.as_ptr(), null(), encrypts.into(), null()) == 1
            && pieces.all(|((piece, tag), nonce)| {
                let start = piece.as_mut_ptr();
                EVP_CipherInit_ex2(context, null(), null(), nonce.to_le_bytes().as_ptr(), encrypts.into(), null()) == 1
                    && EVP_CipherUpdate(context, start, &mut 0, start, piece.len() as c_int) == 1
                    && (encrypts || EVP_CIPHER_CTX_ctrl(context, SET_TAG, TAG_BYTES as c_int, tag.as_mut_ptr()) == 1)
                    && EVP_CipherFinal_ex(context, start, &mut 0) == 1
                    && (!encrypts || EVP_CIPHER_CTX_ctrl(context, GET_TAG, TAG_BYTES as c_int, tag.as_mut_ptr()) == 1)
            });
        EVP_CIPHER_CTX_free(context);
        EVP_CIPHER_free(cipher);
        is_done
    }
}
