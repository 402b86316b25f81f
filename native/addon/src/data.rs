//! Binding of cfs-data: the data threads of a mount, and the descriptor by which they wake it.
//!
//! Safety of all views: JavaScript keeps the memory of a task alive, attached and untouched until
//! the task is reported (native/src/data-threads.ts). The threads end before the environment does.

// The registration that uses everything here is left out of test builds.
#![cfg_attr(test, allow(dead_code))]

use crate::threads::{WatchedThreads, sockets_of};
use crate::views::{bytes_of, writable_bytes};
use crate::watch::Watched;
use crate::wire::WireBinding;
use cfs_data::{Chunk, Fetch, FragmentName, Outcome, Pool, Transfer, View};
use napi::bindgen_prelude::*;
use napi_derive::napi;
use std::cell::RefCell;
use std::rc::Rc;

pub type WatchedPool = WatchedThreads<Pool>;

/// # Safety
/// See the head of the file.
pub unsafe fn views_of(env: &Env, array: &Array) -> Result<Vec<View>> {
    // SAFETY: the caller's promise.
    let view = |(address, length): (*const u8, usize)| unsafe { View::new(address.cast_mut(), length) };
    (0..array.len()).map(|index| bytes_of(env.raw(), array.raw(), index).map(view)).collect()
}

/// Its caller keeps the promise in the head of this file.
pub fn view_of(env: &Env, value: Unknown) -> Result<View> {
    // SAFETY: see the head of the file.
    writable_bytes(env.raw(), value.raw()).map(|(address, length)| unsafe { View::new(address, length) })
}

#[napi]
pub struct DataBinding {
    pub(crate) watched: Rc<WatchedPool>,
    failure: RefCell<String>,
}

/// native/src/data-threads.ts explains the methods.
#[napi]
impl DataBinding {
    #[napi(constructor)]
    pub fn new(env: Env, threads_max: u32, sockets: Option<String>, on_news: Function<'_, (), ()>) -> Result<Self> {
        let pool = Pool::new(threads_max as usize, sockets_of(sockets.as_deref()))?;
        let watched = WatchedThreads::open(env, pool.poll_fd(), on_news, pool, Pool::stop)?;
        Ok(Self { watched, failure: RefCell::default() })
    }

    /// Returns the number of the link.
    #[napi]
    pub fn adopt(&self, wire: &WireBinding, stream: i32, group: u32) -> Result<u32> {
        wire.hand_to_data_thread(&mut self.watched.threads.borrow_mut(), stream, group)
    }

    #[napi]
    pub fn cut(&self, group: u32) {
        self.watched.threads.borrow_mut().cut(group);
    }

    /// `numbers`: segment, generation, index, k, m, bytes of a fragment, first block.
    #[napi]
    #[allow(clippy::too_many_arguments)]
    pub fn fetch(&self, env: Env, task: u32, group: u32, cluster: &[u8], numbers: &[f64], ticket: &[u8], target: Unknown) -> Result<bool> {
        let (&[segment, generation, index, k, m, fragment_bytes, first_block], Ok(cluster_id)) = (numbers, cluster.try_into()) else {
            return Err(Error::from_reason("a fetch has a cluster id of 16 bytes, and seven numbers"));
        };
        let name = FragmentName {
            cluster_id,
            segment_id: segment as u64,
            generation: generation as u32,
            index: index as u8,
            data_count: k as u8,
            parity_count: m as u8,
            fragment_bytes: fragment_bytes as u32,
        };
        let fetch = Fetch { name, ticket: ticket.to_vec(), first_block: first_block as u32 as usize, target: view_of(&env, target)? };
        Ok(self.watched.threads.borrow_mut().transfer(group, task, Transfer::Fetch(fetch)))
    }

    #[napi]
    pub fn push(&self, env: Env, task: u32, group: u32, head: &[u8], fragment: Unknown) -> Result<bool> {
        let push = Transfer::Push { head: head.to_vec(), fragment: view_of(&env, fragment)? };
        Ok(self.watched.threads.borrow_mut().transfer(group, task, push))
    }

    /// `chunks` has four words for each: stored offset, stored bytes, raw bytes, codec.
    #[napi]
    pub fn unpack(&self, env: Env, task: u32, stored: Array, chunks: &[u32], target: Unknown) -> Result<()> {
        let chunk = |words: &[u32]| {
            let [stored_offset, stored_bytes, raw_bytes] = [0, 1, 2].map(|at| words[at] as usize);
            Chunk { stored_offset, stored_bytes, raw_bytes, codec: words[3].try_into().unwrap_or(u8::MAX) }
        };
        let chunks: Vec<_> = chunks.chunks_exact(4).map(chunk).collect();
        self.compute(&env, task, &stored, target, move |stored, target| cfs_data::unpack(stored, &chunks, target))
    }

    #[napi]
    pub fn rebuild(&self, env: Env, task: u32, data_count: u32, fragments: Array, wanted: u32, target: Unknown) -> Result<()> {
        self.compute(&env, task, &fragments, target, move |fragments, target| {
            cfs_data::rebuild(data_count as usize, fragments, wanted as usize, target)
        })
    }

    #[napi]
    pub fn verify(&self, env: Env, task: u32, blocks: Unknown, checksums: &[u8], first_block: u32) -> Result<()> {
        let (blocks, checksums) = (view_of(&env, blocks)?, checksums.to_vec());
        let mut pool = self.watched.threads.borrow_mut();
        let receipt = pool.receipt(task);
        pool.run(blocks.length(), move || {
            let is_good = cfs_data::are_good_blocks(blocks.as_ref(), &checksums, first_block as usize);
            receipt.report(if is_good { Outcome::Done } else { Outcome::WrongBlock });
        });
        Ok(())
    }

    #[napi]
    pub fn start(&self) {
        self.watched.threads.borrow_mut().grow();
    }

    /// Pairs of numbers: a task and its outcome, or a link with events. data-threads.ts lists them.
    #[napi]
    pub fn take_news(&self) -> Vec<i32> {
        let news = self.watched.threads.borrow().take_news();
        let code_of = |outcome| match outcome {
            Outcome::Done => 0,
            Outcome::Refused(errno) => errno.into(),
            Outcome::Dropped => -1,
            Outcome::WrongHeader => -2,
            Outcome::WrongBlock => -3,
            Outcome::WrongInput => -4,
        };
        let tasks = news.tasks.into_iter().map(|(task, outcome)| [task as i32, code_of(outcome)]);
        let failure = news.failure.map(|text| {
            self.failure.replace(text);
            [0, -6]
        });
        tasks.chain(news.links.into_iter().map(|link| [link as i32, -5])).chain(failure).flatten().collect()
    }

    #[napi]
    pub fn failure(&self) -> String {
        self.failure.take()
    }

    #[napi]
    pub fn thread_count(&self) -> u32 {
        self.watched.threads.borrow().thread_count() as u32
    }

    #[napi]
    pub fn cpu_seconds(&self) -> Vec<f64> {
        self.watched.threads.borrow().cpu_seconds()
    }

    #[napi]
    pub fn close(&self) {
        Watched::close(&*self.watched);
    }
}

impl DataBinding {
    fn compute(
        &self,
        env: &Env,
        task: u32,
        inputs: &Array,
        target: Unknown,
        work: impl FnOnce(&[&[u8]], &mut [u8]) -> Option<()> + Send + 'static,
    ) -> Result<()> {
        // SAFETY: see the head of the file.
        let (inputs, mut target) = (unsafe { views_of(env, inputs) }?, view_of(env, target)?);
        if inputs.iter().any(|input| input.overlaps(&target)) {
            return Err(Error::from_reason("the output overlaps an input"));
        }
        let mut pool = self.watched.threads.borrow_mut();
        let receipt = pool.receipt(task);
        pool.run(target.length(), move || {
            let done = work(&inputs.iter().map(View::as_ref).collect::<Vec<_>>(), target.as_mut());
            receipt.report(if done.is_some() { Outcome::Done } else { Outcome::WrongInput });
        });
        Ok(())
    }
}
