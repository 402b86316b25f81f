//! Runs a batch of calls on ordinary files, one after the other, on the calling thread.
//!
//! native/src/file-batch.ts writes the batch and describes each call. Every call has its own
//! results, a number or -errno. A call that fails does not stop the batch.

mod batch;
mod combine;
mod content;
mod descriptors;
mod names;
mod scratch;

pub use batch::Memory;
pub use descriptors::{close_backing, open_backing, try_lock};

use batch::{Batch, number_of};

/// Panics if the batch is malformed.
pub fn run(bytes: &[u8], memory: &mut dyn Memory) -> Vec<f64> {
    let mut batch = Batch::new(bytes);
    let mut files = content::Files::default();
    let mut names = names::Names::default();
    let mut results = Vec::new();
    while !batch.is_empty() {
        match batch.number() {
            0 => combine::combine(&mut batch, &mut files, memory, &mut results),
            code @ 1..20 => results.push(number_of(files.call(code, &mut batch, memory))),
            code => results.push(number_of(names.call(code, &mut batch, memory))),
        }
    }
    results
}
