//! Reads ranges, verifies them, and writes weighted sums of them over GF(2^8).
//!
//! Invariant: nothing is written unless all inputs, and the output itself, have their checksums.

use crate::batch::{Batch, Memory, failure, number_of};
use crate::content::{Files, read_at};
use crate::scratch::with_scratch;
use cfs_erasure::{add_weighted, crc32c, set_weighted};
use std::io::Result;
use std::os::unix::fs::FileExt;

const PAGE_BYTES: usize = 4096;

struct Range<'a> {
    /// Empty for a buffer. Then `offset` is its index.
    path: &'a [u8],
    offset: usize,
    length: usize,
    /// The place in the sum.
    at: usize,
    crc: Option<u32>,
    is_direct: bool,
}

impl<'a> Range<'a> {
    fn new(batch: &mut Batch<'a>) -> Self {
        let (path, offset, length, at) = (batch.bytes(), batch.number(), batch.number(), batch.number());
        Range { path, offset, length, at, crc: batch.optional(), is_direct: batch.number() == 1 }
    }

    fn flags(&self) -> i32 {
        if self.is_direct && (self.offset | self.length | self.at).is_multiple_of(PAGE_BYTES) { libc::O_DIRECT } else { 0 }
    }

    fn verify(&self, bytes: &[u8]) -> Result<u64> {
        let crc = crc32c(bytes);
        if bytes.len() == self.length && self.crc.is_none_or(|wanted| wanted == crc) { Ok(crc.into()) } else { failure(libc::EUCLEAN) }
    }

    fn read<'b>(&self, files: &mut Files<'a>, memory: &'b dyn Memory, scratch: &'b mut [u8]) -> Result<&'b [u8]> {
        if self.path.is_empty() {
            return Ok(&memory.bytes(self.offset)[..self.length]);
        }
        let count = read_at(files.get(self.path, self.flags())?, &mut scratch[..self.length], self.offset as u64)?;
        Ok(&scratch[..count])
    }

    fn write(&self, files: &mut Files<'a>, memory: &mut dyn Memory, sum: &[u8]) -> Result<u64> {
        let bytes = &sum[self.at..][..self.length];
        let crc = self.verify(bytes)?;
        if self.path.is_empty() {
            memory.bytes_mut(self.offset)[..self.length].copy_from_slice(bytes);
        } else {
            files.get(self.path, libc::O_WRONLY | self.flags())?.write_all_at(bytes, self.offset as u64)?;
        }
        Ok(crc)
    }
}

pub fn combine<'a>(batch: &mut Batch<'a>, files: &mut Files<'a>, memory: &mut dyn Memory, results: &mut Vec<f64>) {
    let outputs: Vec<Range> = (0..batch.number()).map(|_| Range::new(batch)).collect();
    let inputs: Vec<(Range, &[u8])> = (0..batch.number()).map(|_| (Range::new(batch), batch.take(outputs.len()))).collect();
    let ends = outputs.iter().chain(inputs.iter().map(|input| &input.0)).map(|range| range.at + range.length);
    let width = ends.fold(1, usize::max).next_multiple_of(PAGE_BYTES);
    with_scratch(width * (outputs.len() + 1), |scratch| {
        let (buffer, sums) = scratch.split_at_mut(width);
        // A first input that is as wide as the sums replaces their old content.
        let is_replaced = inputs.first().is_some_and(|(input, _)| input.length == width);
        if !is_replaced {
            sums.fill(0);
        }
        let mut is_complete = true;
        for (index, (input, weights)) in inputs.iter().enumerate() {
            let apply = if index == 0 && is_replaced { set_weighted } else { add_weighted };
            let result = input.read(files, memory, buffer).and_then(|bytes| {
                let crc = input.verify(bytes)?;
                for (sum, weight) in sums.chunks_mut(width).zip(*weights) {
                    apply(&mut sum[input.at..][..input.length], *weight, bytes);
                }
                Ok(crc)
            });
            is_complete &= result.is_ok();
            results.push(number_of(result));
        }
        for (output, sum) in outputs.iter().zip(sums.chunks(width)) {
            results.push(number_of(if is_complete { output.write(files, memory, sum) } else { failure(libc::ECANCELED) }));
        }
    });
}
