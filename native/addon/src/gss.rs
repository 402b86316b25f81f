//! Kerberos for JavaScript. Every call copies its input, so no thread reads JavaScript's memory.
//! The message of an error is "MAJOR MINOR TEXT".

use cfs_gss::{Context, Failure, Initiator};
use napi::bindgen_prelude::{AsyncTask, Buffer, External, ToNapiValue, TypeName, Uint8Array, Uint8ArraySlice};
use napi::{Env, Error, Result, Task};
use napi_derive::napi;
use std::cell::Cell;
use std::ffi::CString;
use std::sync::Arc;

fn error_of(Failure { major, minor, text }: Failure) -> Error {
    Error::from_reason(format!("{major} {} {text}", minor as i32))
}

type Work<Output> = Box<dyn FnOnce() -> Result<Output> + Send>;

/// Work for a thread of Node's pool, and what turns its result into values of JavaScript.
pub struct Job<Output, Value>(Option<Work<Output>>, fn(Output) -> Value);

impl<Output: Send + 'static, Value: ToNapiValue + TypeName> Task for Job<Output, Value> {
    type Output = Output;
    type JsValue = Value;

    fn compute(&mut self) -> Result<Output> {
        self.0.take().ok_or_else(|| Error::from_reason("the job has run already"))?()
    }

    fn resolve(&mut self, _env: Env, output: Output) -> Result<Value> {
        Ok(self.1(output))
    }
}

#[napi(catch_unwind)]
pub fn gss_check_keytab(keytab: String, service: String) -> Result<()> {
    cfs_gss::check_keytab(&keytab, &service).map_err(error_of)
}

/// Tells the garbage collector what a context keeps alive in the library.
fn shared(context: Context) -> External<Arc<Context>> {
    External::new_with_size_hint(Arc::new(context), 16 << 10)
}

#[napi(object, object_from_js = false)]
pub struct GssAccepted {
    pub context: External<Arc<Context>>,
    pub answer: Buffer,
    pub principal: String,
    pub local_name: Option<String>,
    pub flags: u32,
    pub lifetime_seconds: u32,
}

#[napi(catch_unwind)]
pub fn gss_accept(keytab: String, service: String, token: &[u8], binding: &[u8]) -> AsyncTask<Job<cfs_gss::Accepted, GssAccepted>> {
    let (token, binding) = (token.to_vec(), binding.to_vec());
    let work = move || cfs_gss::accept(&keytab, &service, &token, &binding).map_err(error_of);
    AsyncTask::new(Job(Some(Box::new(work)), |cfs_gss::Accepted { context, answer, principal, local_name, flags, lifetime_seconds }| {
        GssAccepted { context: shared(context), answer: answer.into(), principal, local_name, flags, lifetime_seconds }
    }))
}

#[napi(object, object_from_js = false)]
pub struct GssBegun {
    pub initiator: External<Cell<Option<Initiator>>>,
    pub token: Buffer,
}

#[napi(catch_unwind)]
pub fn gss_begin(target: String, cache: Option<String>, binding: &[u8]) -> AsyncTask<Job<(Initiator, Vec<u8>), GssBegun>> {
    let binding = binding.to_vec();
    let work = move || Initiator::begin(&target, cache.as_deref(), binding).map_err(error_of);
    AsyncTask::new(Job(Some(Box::new(work)), |(initiator, token): (Initiator, Vec<u8>)| GssBegun {
        initiator: External::new(Cell::new(Some(initiator))),
        token: token.into(),
    }))
}

#[napi(catch_unwind)]
pub fn gss_finish(initiator: &External<Cell<Option<Initiator>>>, answer: &[u8]) -> Result<External<Arc<Context>>> {
    let begun = initiator.take().ok_or_else(|| Error::from_reason("the handshake has ended already"))?;
    begun.finish(answer).map(shared).map_err(error_of)
}

/// The operations are: sign, verify, encrypt, decrypt.
fn work_of(context: &Arc<Context>, operation: u32, parts: &[Uint8ArraySlice], signature: &[u8]) -> Work<Vec<u8>> {
    // The spare room is for the header and the trailer of a token.
    let mut message: Vec<u8> = Vec::with_capacity(parts.iter().map(|part| part.len()).sum::<usize>() + 256);
    for part in parts {
        message.extend_from_slice(&part[..]);
    }
    let (context, signature) = (Arc::clone(context), signature.to_vec());
    Box::new(move || {
        let result = match operation {
            0 => context.sign(&message),
            1 => context.verify(&message, &signature).map(|()| Vec::new()),
            2 => context.encrypt(message),
            _ => context.decrypt(&mut message),
        };
        result.map_err(error_of)
    })
}

#[napi(catch_unwind)]
pub fn gss_run(context: &External<Arc<Context>>, operation: u32, parts: Vec<Uint8ArraySlice>, signature: &[u8]) -> Result<Buffer> {
    work_of(context, operation, &parts, signature)().map(Buffer::from)
}

/// Waits for `gss_take`. A new Buffer for each MiB would keep the garbage collector busy.
#[napi(object, object_from_js = false)]
pub struct GssResult {
    pub bytes: External<Cell<Vec<u8>>>,
    pub length_bytes: u32,
}

#[napi(catch_unwind)]
pub fn gss_take(bytes: &External<Cell<Vec<u8>>>, mut target: Uint8Array) {
    // SAFETY: JavaScript does not run during this call, so nothing else uses the array.
    let place = unsafe { target.as_mut() };
    place.copy_from_slice(&bytes.take());
}

#[napi(catch_unwind)]
pub fn gss_run_on_thread(
    context: &External<Arc<Context>>,
    operation: u32,
    parts: Vec<Uint8ArraySlice>,
    signature: &[u8],
) -> AsyncTask<Job<Vec<u8>, GssResult>> {
    AsyncTask::new(Job(Some(work_of(context, operation, &parts, signature)), |bytes: Vec<u8>| GssResult {
        length_bytes: bytes.len() as u32,
        bytes: External::new(Cell::new(bytes)),
    }))
}

/// The id of a group, or the ids of a user. The list is empty if there is no such account.
#[napi(catch_unwind)]
pub fn account_ids(name: &[u8], is_group: bool) -> AsyncTask<Job<Vec<u32>, Vec<u32>>> {
    let name = CString::new(name);
    let work = move || match name {
        Ok(name) if is_group => Ok(cfs_gss::group_id(&name)?.into_iter().collect()),
        Ok(name) => Ok(cfs_gss::user_ids(&name)?.unwrap_or_default()),
        Err(_) => Ok(Vec::new()),
    };
    AsyncTask::new(Job(Some(Box::new(work)), |ids| ids))
}
