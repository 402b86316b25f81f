//! The threads of a store: three lanes for calls, and a keeper that opens, sweeps and shrinks.
//!
//! Invariant: no public function calls the disk, or takes a lock that is held during such a call.
//! Nobody joins a thread. The caller limits the calls in flight, and each gets exactly one answer.

use crate::directory::{Directory, Shared};
use crate::eviction::ANY_TIME;
use crate::format::{BUFFER_BYTES, random};
use crate::location::{find_mistake, mount_of};
use crate::system::locked;
use cfs_uring::Signal;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{Error, ErrorKind, Result};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

const THREADS_MAX: [usize; 3] = [16, 4, 2];
const KEEPER_PAUSE: Duration = Duration::from_secs(1);
/// Sweeps take one part in this many of the time of one thread.
const SWEEP_SHARE: u32 = 100;
const SWEEP_SLICE: Duration = Duration::from_millis(10);
const ROUND_PAUSE: Duration = Duration::from_secs(10);
/// A trouble that does not come again within this time is over.
const TROUBLE_TIME: Duration = Duration::from_secs(3);

/// Each has its own threads, so a read never waits behind a write or a verification.
#[derive(Clone, Copy)]
pub enum Lane {
    Read,
    Write,
    Long,
}

pub enum Answer {
    Failed,
    Number(i32),
    Texts(Vec<String>),
    File(File),
}

type Work = Box<dyn FnOnce(&Directory) -> Result<Answer> + Send>;

#[derive(Default)]
struct Queue {
    calls: VecDeque<(u32, Work)>,
    thread_count: usize,
    idle_count: usize,
}

pub struct Service {
    pub shared: Arc<Shared>,
    /// Readable when there are answers.
    pub signal: Signal,
    path: PathBuf,
    size_bytes: i64,
    lanes: [(Mutex<Queue>, Condvar); 3],
    answers: Mutex<Vec<(u32, Answer)>>,
    directory: Mutex<Option<Arc<Directory>>>,
    /// Set after the first try to open the directory.
    started: OnceLock<()>,
    trouble: Mutex<Option<(String, Instant)>>,
    keeper: OnceLock<thread::Thread>,
}

struct Round {
    /// Random at first, so that short runs cover all folders too.
    folder: usize,
    done_count: usize,
    due: Instant,
}

impl Service {
    pub fn start(path: PathBuf, size_bytes: i64) -> Result<Arc<Self>> {
        let service = Arc::new(Self {
            shared: Arc::default(),
            signal: Signal::new()?,
            path,
            size_bytes,
            lanes: Default::default(),
            answers: Mutex::default(),
            directory: Mutex::default(),
            started: OnceLock::new(),
            trouble: Mutex::default(),
            keeper: OnceLock::new(),
        });
        let own = Arc::clone(&service);
        let keeper = thread::Builder::new().name("cache-keeper".into()).spawn(move || own.keep())?;
        service.keeper.get_or_init(|| keeper.thread().clone());
        Ok(service)
    }

    pub fn submit(self: &Arc<Self>, lane: Lane, call: u32, work: impl FnOnce(&Directory) -> Result<Answer> + Send + 'static) {
        let (queue, wake) = &self.lanes[lane as usize];
        let mut queue = locked(queue);
        if queue.calls.len() >= queue.idle_count && queue.thread_count < THREADS_MAX[lane as usize] {
            let own = Arc::clone(self);
            queue.thread_count += usize::from(thread::Builder::new().name("cache".into()).spawn(move || own.serve(lane)).is_ok());
        }
        if queue.thread_count == 0 {
            return self.answer(call, Answer::Failed);
        }
        queue.calls.push_back((call, Box::new(work)));
        drop(queue);
        wake.notify_one();
    }

    pub fn take_answers(&self) -> Vec<(u32, Answer)> {
        self.signal.clear();
        std::mem::take(&mut locked(&self.answers))
    }

    /// The end of a sentence about the directory, with the next step.
    pub fn trouble(&self) -> Option<String> {
        locked(&self.trouble).as_ref().filter(|(_, since)| since.elapsed() < TROUBLE_TIME).map(|(text, _)| text.clone())
    }

    /// Whether the threads have closed all files after `close`.
    pub fn has_ended(&self) -> bool {
        self.started.get().is_some() && Arc::strong_count(&self.shared) == 1
    }

    /// The threads drop the calls that wait, with the files that those own.
    pub fn close(&self) {
        self.shared.is_closed.store(true, Relaxed);
        for (queue, wake) in &self.lanes {
            let _queue = locked(queue);
            wake.notify_all();
        }
        self.keeper.wait().unpark();
    }

    fn is_closed(&self) -> bool {
        self.shared.is_closed.load(Relaxed)
    }

    fn answer(&self, call: u32, answer: Answer) {
        let mut answers = locked(&self.answers);
        answers.push((call, answer));
        let is_first = answers.len() == 1;
        drop(answers);
        if is_first {
            self.signal.raise();
        }
    }

    fn serve(&self, lane: Lane) {
        self.started.wait();
        let (queue, wake) = &self.lanes[lane as usize];
        loop {
            let mut queue = locked(queue);
            queue.idle_count += 1;
            queue = wake.wait_while(queue, |queue| queue.calls.is_empty() && !self.is_closed()).unwrap_or_else(PoisonError::into_inner);
            queue.idle_count -= 1;
            let Some((call, work)) = queue.calls.pop_front() else { return };
            drop(queue);
            let directory = locked(&self.directory).clone();
            let answer = directory.filter(|_| !self.is_closed()).and_then(|directory| self.attempt(|| work(&directory)));
            if !self.is_closed() {
                self.answer(call, answer.unwrap_or(Answer::Failed));
            }
        }
    }

    fn report(&self, trouble: String) {
        *locked(&self.trouble) = Some((trouble, Instant::now()));
    }

    fn attempt<T>(&self, work: impl FnOnce() -> Result<T>) -> Option<T> {
        let result = catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(Error::other("a defect of cfs")));
        match &result {
            // Somebody has removed a file meanwhile. The keeper notices if it was the directory.
            Err(error) if error.kind() == ErrorKind::NotFound && locked(&self.directory).is_some() => {}
            Err(error) => self.report(format!("fails: {error}. Check its disk, or delete the directory")),
            Ok(_) => {}
        }
        result.ok()
    }

    fn set_directory(&self, directory: Option<Arc<Directory>>) {
        let old = std::mem::replace(&mut *locked(&self.directory), directory);
        // Closing its files can hang, so the lock is free by now.
        drop(old);
    }

    fn keep(&self) {
        let mut mount_point = PathBuf::new();
        let mut round = Round { folder: random() as u32 as usize, done_count: 0, due: Instant::now() };
        while !self.is_closed() {
            let directory = self.attempt(|| self.current_directory(&mut mount_point)).flatten();
            self.started.get_or_init(|| ());
            if directory.and_then(|directory| self.attempt(|| self.tend(&directory, &mut round))) != Some(true) && !self.is_closed() {
                thread::park_timeout(KEEPER_PAUSE);
            }
        }
        self.started.get_or_init(|| ());
        self.set_directory(None);
    }

    fn current_directory(&self, mount_point: &mut PathBuf) -> Result<Option<Arc<Directory>>> {
        let known = locked(&self.directory).clone();
        let is_writable_again = |known: &Directory| known.is_read_only && crate::system::check_writable(&known.below(".")).is_ok();
        if let Some(known) = known.filter(|known| known.lies_at(&self.path) && !is_writable_again(known)) {
            return Ok(Some(known));
        }
        self.set_directory(None);
        for figure in [&self.shared.used_bytes, &self.shared.pinned_bytes, &self.shared.free_bytes] {
            figure.store(0, Relaxed);
        }
        if let Some(mistake) = find_mistake(&self.path) {
            self.report(format!("cannot be used: {mistake}"));
            return Ok(None);
        }
        let (point, _) = mount_of(&self.path)?;
        if !point.starts_with(&mount_point) {
            self.report(format!("has lost its disk. Mount {} again", mount_point.display()));
            return Ok(None);
        }
        *mount_point = point;
        let directory = Arc::new(Directory::open(&self.path, self.size_bytes, Arc::clone(&self.shared))?);
        directory.room_bytes()?;
        self.set_directory(Some(Arc::clone(&directory)));
        *locked(&self.trouble) = None;
        Ok(Some(directory))
    }

    /// True if more is to be done at once.
    fn tend(&self, directory: &Directory, round: &mut Round) -> Result<bool> {
        if directory.is_read_only {
            self.report("lies on a read-only disk, and takes no new data. Check the disk, and mount it for writing".into());
            return Ok(false);
        }
        let before_bytes = directory.room_bytes()?;
        let room_bytes = directory.make_room(0, ANY_TIME)?;
        let is_shrinking = before_bytes < room_bytes && room_bytes < 0;
        let total = directory.ledger.total();
        // A disk that is only smaller than the size is no trouble.
        if directory.disk_room_bytes()? < BUFFER_BYTES as i64 && total.used_bytes < (self.size_bytes / 10 * 9).min(1 << 30) {
            self.report("cannot reach its size, because its disk is nearly full. Free space there, or choose a smaller size".into());
        } else if total.pinned_bytes > self.size_bytes {
            self.report("has more pinned data than its size. Remove a pin, or choose a larger size".into());
        }
        let start = Instant::now();
        let mut is_far_off = false;
        while round.due <= start && !self.is_closed() {
            round.folder = (round.folder + 1) % (directory.folder_count + 1);
            round.done_count += 1;
            is_far_off |= directory.sweep(round.folder)?;
            if round.done_count > directory.folder_count {
                round.done_count = 0;
                round.due = start + ROUND_PAUSE.max(start.elapsed() * SWEEP_SHARE);
            } else if start.elapsed() > SWEEP_SLICE {
                round.due = start + start.elapsed() * if is_far_off { 1 } else { SWEEP_SHARE };
            }
        }
        Ok(is_shrinking || is_far_off)
    }
}
