//! Memory that the event loop has lent to a task.

use std::ptr::NonNull;

pub struct View(NonNull<[u8]>);

// SAFETY: the promise of `new` holds for every thread.
unsafe impl Send for View {}
// SAFETY: a shared view is only read.
unsafe impl Sync for View {}

impl View {
    /// # Safety
    /// The bytes stay in place as long as the view is used, and nobody else writes to them. If the
    /// view is written to, nobody else reads them either.
    pub unsafe fn new(address: *mut u8, length: usize) -> Self {
        Self(NonNull::slice_from_raw_parts(NonNull::new(address).unwrap_or(NonNull::dangling()), length))
    }

    pub fn length(&self) -> usize {
        self.0.len()
    }

    pub fn overlaps(&self, other: &Self) -> bool {
        let (own, others) = (self.0.addr().get(), other.0.addr().get());
        own < others + other.length() && others < own + self.length()
    }
}

impl AsRef<[u8]> for View {
    fn as_ref(&self) -> &[u8] {
        // SAFETY: the promise of `new`.
        unsafe { self.0.as_ref() }
    }
}

impl AsMut<[u8]> for View {
    fn as_mut(&mut self) -> &mut [u8] {
        // SAFETY: the promise of `new`.
        unsafe { self.0.as_mut() }
    }
}
