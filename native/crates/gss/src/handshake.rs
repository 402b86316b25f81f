//! Both ends of Kerberos's handshake: one token from the client, and one back. These calls read
//! files, and those of a client may wait for the KDC.

use crate::context::Context;
use crate::library::{Bindings, Bytes, Failure, HOST_BASED, KERBEROS, Kind, OidSet, Output, Owned, Store, call};
use std::ffi::{CStr, CString, c_int};
use std::ptr::null_mut;

const INITIATE: c_int = 1;
const ACCEPT: c_int = 2;
/// Mutual authentication, secrecy and integrity.
const WANTED_FLAGS: u32 = 2 | 16 | 32;

fn service_name(text: &str) -> Result<Owned, Failure> {
    let mut name = Owned::new(Kind::Name);
    // SAFETY: the library copies the text.
    call(|gss, minor| unsafe { (gss.import_name)(minor, &Bytes::of(text.as_bytes()), HOST_BASED, &mut name.0) })?;
    Ok(name)
}

/// For Kerberos only, so that no other mechanism of the machine sees a token.
fn credential(name: &Owned, usage: c_int, key: &CStr, place: &str) -> Result<Owned, Failure> {
    let value = CString::new(place).map_err(|_| Failure::other("the path has a zero byte"))?;
    let pair = [key.as_ptr(), value.as_ptr()];
    let (mechanisms, store) = (OidSet(1, KERBEROS), Store(1, &raw const pair));
    let mut found = Owned::new(Kind::Credential);
    // SAFETY: the name is one or null, and all pointers are to locals.
    call(|gss, minor| unsafe {
        (gss.acquire_cred_from)(minor, name.0, u32::MAX, &mechanisms, usage, &store, &mut found.0, null_mut(), null_mut())
    })?;
    Ok(found)
}

/// A service without a host matches the keys of all hosts.
fn keys_of(keytab: &str, service: &str) -> Result<Owned, Failure> {
    credential(&service_name(service)?, ACCEPT, c"keytab", keytab)
}

pub fn check_keytab(keytab: &str, service: &str) -> Result<(), Failure> {
    keys_of(keytab, service).map(drop)
}

pub struct Accepted {
    pub context: Context,
    pub answer: Vec<u8>,
    pub principal: String,
    /// By the rules `auth_to_local` of krb5.conf.
    pub local_name: Option<String>,
    pub flags: u32,
    pub lifetime_seconds: u32,
}

/// Reads the keytab each time, so that a new key counts at once.
pub fn accept(keytab: &str, service: &str, token: &[u8], binding: &[u8]) -> Result<Accepted, Failure> {
    let (keys, token, bindings) = (keys_of(keytab, service)?, Bytes::of(token), Bindings::of(binding));
    let (mut context, mut client) = (Owned::new(Kind::Context), Owned::new(Kind::Name));
    let (mut answer, mut principal, mut local) = (Output::default(), Output::default(), Output::default());
    let (mut flags, mut seconds, none) = (0, 0, null_mut());
    // SAFETY: the handles are of the kinds that the function takes, and all pointers are to locals.
    let unfinished = call(|gss, minor| unsafe {
        let (context, bindings) = (&mut context.0, bindings.as_ref());
        (gss.accept_sec_context)(minor, context, keys.0, &token, bindings, &mut client.0, none, &mut answer, &mut flags, &mut seconds, none)
    })?;
    if unfinished != 0 {
        return Err(Failure::other("the token is not a complete request of Kerberos"));
    }
    // SAFETY: the library has set the name.
    call(|gss, minor| unsafe { (gss.display_name)(minor, client.0, &mut principal, none) })?;
    // SAFETY: as above.
    let is_local = call(|gss, minor| unsafe { (gss.localname)(minor, client.0, KERBEROS, &mut local) }).is_ok();
    // A lossy conversion would give two principals one name.
    let text = |name: &Output| String::from_utf8(name.bytes().to_vec()).map_err(|_| Failure::other("the principal is not UTF-8"));
    Ok(Accepted {
        context: Context::new(context)?,
        answer: answer.bytes().to_vec(),
        principal: text(&principal)?,
        local_name: is_local.then(|| text(&local)).transpose()?,
        flags,
        lifetime_seconds: seconds,
    })
}

pub struct Initiator {
    tickets: Owned,
    target: Owned,
    context: Owned,
    binding: Vec<u8>,
}

impl Initiator {
    /// Also returns the token for the server. `target` is SERVICE@HOST.
    pub fn begin(target: &str, cache: Option<&str>, binding: Vec<u8>) -> Result<(Initiator, Vec<u8>), Failure> {
        let tickets = match cache {
            Some(cache) => credential(&Owned::new(Kind::Name), INITIATE, c"ccache", cache)?,
            None => Owned::new(Kind::Credential),
        };
        let mut initiator = Initiator { tickets, target: service_name(target)?, context: Owned::new(Kind::Context), binding };
        let (token, _) = initiator.step(&[])?;
        Ok((initiator, token))
    }

    /// Succeeds only if the answer proves that the server has the key of the service.
    pub fn finish(mut self, answer: &[u8]) -> Result<Context, Failure> {
        let (_, is_mutual) = self.step(answer)?;
        if is_mutual { Context::new(self.context) } else { Err(Failure::other("the server has not proven who it is")) }
    }

    fn step(&mut self, input: &[u8]) -> Result<(Vec<u8>, bool), Failure> {
        let (input, bindings) = (Bytes::of(input), Bindings::of(&self.binding));
        let (mut token, mut flags, none) = (Output::default(), 0, null_mut());
        // SAFETY: the handles are of the right kinds, and all pointers are to locals.
        let unfinished = call(|gss, minor| unsafe {
            let (own, context, target, bound) = (self.tickets.0, &mut self.context.0, self.target.0, bindings.as_ref());
            (gss.init_sec_context)(
                minor,
                own,
                context,
                target,
                KERBEROS,
                WANTED_FLAGS,
                0,
                bound,
                &input,
                none,
                &mut token,
                &mut flags,
                none,
            )
        })?;
        Ok((token.bytes().to_vec(), unfinished == 0 && flags & WANTED_FLAGS == WANTED_FLAGS))
    }
}
