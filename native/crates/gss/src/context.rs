//! An established context, which signs and encrypts messages on several threads at once.
//!
//! A context of the library serves one thread at a time, so each call borrows a copy. Copies repeat
//! each other's sequence numbers. These are no part of any key or nonce, and RFC 2203 turns their
//! check off, because it has its own.

use crate::library::{Bytes, Failure, Handle, Kind, Library, Output, Owned, Piece, call};
use std::ptr::null_mut;
use std::sync::{Mutex, PoisonError};

const IDLE_COPIES_MAX: usize = 8;

pub struct Context {
    exported: Vec<u8>,
    idle: Mutex<Vec<Owned>>,
}

impl Context {
    pub(crate) fn new(mut established: Owned) -> Result<Context, Failure> {
        let mut exported = Output::default();
        // SAFETY: the handle is a context. The library takes it, and leaves null.
        call(|gss, minor| unsafe { (gss.export_sec_context)(minor, &mut established.0, &mut exported) })?;
        Ok(Context { exported: exported.bytes().to_vec(), idle: Mutex::default() })
    }

    /// The function has the handle for itself.
    fn with_copy(&self, function: impl FnOnce(&Library, *mut u32, Handle, &mut Output) -> u32) -> Result<Vec<u8>, Failure> {
        let idle = || self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        let mut copy = idle().pop().unwrap_or_else(|| Owned::new(Kind::Context));
        if copy.0.is_null() {
            // SAFETY: the library only reads the bytes, which it has exported itself.
            call(|gss, minor| unsafe { (gss.import_sec_context)(minor, &Bytes::of(&self.exported), &mut copy.0) })?;
        }
        let mut output = Output::default();
        let result = call(|gss, minor| function(gss, minor, copy.0, &mut output)).map(|_| output.bytes().to_vec());
        let mut copies = idle();
        if copies.len() < IDLE_COPIES_MAX {
            copies.push(copy);
        }
        result
    }

    pub fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Failure> {
        // SAFETY: the handle is a context, and the library only reads the message.
        self.with_copy(|gss, minor, handle, output| unsafe { (gss.get_mic)(minor, handle, 0, &Bytes::of(message), output) })
    }

    pub fn verify(&self, message: &[u8], signature: &[u8]) -> Result<(), Failure> {
        let (message, signature) = (Bytes::of(message), Bytes::of(signature));
        // SAFETY: the handle is a context, and the library only reads both buffers.
        self.with_copy(|gss, minor, handle, _| unsafe { (gss.verify_mic)(minor, handle, &message, &signature, null_mut()) }).map(drop)
    }

    /// Turns the message into its token, in the same memory if that has some spare room.
    pub fn encrypt(&self, mut message: Vec<u8>) -> Result<Vec<u8>, Failure> {
        let (length, mut is_secret) = (message.len(), 0);
        // Header, data, padding and trailer. In this order they are the token of gss_wrap.
        let mut pieces = [(2, 0), (1, length), (9, 0), (7, 0)].map(|(kind, length)| Piece { kind, length, address: null_mut() });
        // SAFETY: the handle is a context, and the library uses only the lengths of the pieces.
        self.with_copy(|gss, minor, handle, _| unsafe { (gss.wrap_iov_length)(minor, handle, 1, 0, &mut is_secret, &mut pieces, 4) })?;
        message.resize(pieces.iter().map(|piece| piece.length).sum(), 0);
        message.copy_within(..length, pieces[0].length);
        let mut address = message.as_mut_ptr();
        for piece in &mut pieces {
            piece.address = address;
            address = address.wrapping_add(piece.length);
        }
        // SAFETY: the handle is a context, and the pieces are separate parts of the message.
        self.with_copy(|gss, minor, handle, _| unsafe { (gss.wrap_iov)(minor, handle, 1, 0, &mut is_secret, &mut pieces, 4) })?;
        if is_secret == 0 { Err(Failure::other("the context cannot encrypt")) } else { Ok(message) }
    }

    /// The library may rotate the token in place.
    pub fn decrypt(&self, token: &mut [u8]) -> Result<Vec<u8>, Failure> {
        let (token, mut is_secret) = (Bytes::of_writable(token), 0);
        let message = self.with_copy(|gss, minor, handle, out| {
            // SAFETY: the handle is a context, and nobody else uses the token.
            unsafe { (gss.unwrap)(minor, handle, &token, out, &mut is_secret, null_mut()) }
        })?;
        if is_secret == 0 { Err(Failure::other("the message is not encrypted")) } else { Ok(message) }
    }
}
