//! Cuts bytes into chunks and names them, without storing anything.

use cfs_reduce::{NO_SKETCH, hash, next_chunk_bytes, sketch};
use napi::bindgen_prelude::{AsyncTask, Uint8Array};
use napi::{Env, Result, Task};
use napi_derive::napi;

/// For each chunk, little-endian: | length u32 | sketch 3 × u32 | hash 32 |.
fn survey(mut bytes: &[u8], is_sketched: bool) -> Vec<u8> {
    let mut records = Vec::new();
    while !bytes.is_empty() {
        let (chunk, rest) = bytes.split_at(next_chunk_bytes(bytes));
        records.extend((chunk.len() as u32).to_le_bytes());
        let words = if is_sketched { sketch(chunk) } else { NO_SKETCH };
        records.extend(words.into_iter().flat_map(u32::to_le_bytes));
        records.extend(hash(chunk));
        bytes = rest;
    }
    records
}

/// It has a copy of the bytes, which costs little beside the hashes.
pub struct SurveyTask {
    bytes: Vec<u8>,
    is_sketched: bool,
}

impl Task for SurveyTask {
    type Output = Vec<u8>;
    type JsValue = Uint8Array;

    fn compute(&mut self) -> Result<Vec<u8>> {
        Ok(survey(&self.bytes, self.is_sketched))
    }

    fn resolve(&mut self, _env: Env, output: Vec<u8>) -> Result<Uint8Array> {
        Ok(output.into())
    }
}

#[napi(catch_unwind)]
pub fn survey_chunks(bytes: &[u8], is_sketched: bool) -> AsyncTask<SurveyTask> {
    AsyncTask::new(SurveyTask { bytes: bytes.to_vec(), is_sketched })
}

#[napi(catch_unwind)]
pub fn survey_chunks_sync(bytes: &[u8], is_sketched: bool) -> Uint8Array {
    survey(bytes, is_sketched).into()
}
