//! The live bytes of each simulated machine.
//!
//! All machines share one heap. This allocator notes in front of each block for whom it was allocated, so a block counts
//! for its machine until anybody frees it.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

/// The account to which allocations are charged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeapOwner(pub u8);

impl HeapOwner {
    /// The owner of all blocks that count for no machine.
    pub const NOBODY: Self = Self(0);
}

static LIVE_BYTES: [AtomicU64; 256] = [const { AtomicU64::new(0) }; 256];

thread_local! {
    /// It has no destructor, so reading it allocates nothing.
    static OWNER: Cell<HeapOwner> = const { Cell::new(HeapOwner::NOBODY) };
}

/// Charges this thread's allocations to an owner, until the result is dropped.
#[must_use = "the charge ends when this is dropped"]
pub fn allocate_for(owner: HeapOwner) -> impl Drop + Send {
    EarlierOwner(OWNER.replace(owner))
}

/// The bytes that were allocated for an owner, and not freed. Those of [`HeapOwner::NOBODY`] are not counted.
pub fn live_bytes(owner: HeapOwner) -> u64 {
    LIVE_BYTES[usize::from(owner.0)].load(Ordering::Relaxed)
}

struct EarlierOwner(HeapOwner);

impl Drop for EarlierOwner {
    fn drop(&mut self) {
        OWNER.set(self.0);
    }
}

fn count(owner: HeapOwner, freed: usize, allocated: usize) {
    if owner != HeapOwner::NOBODY {
        let change = (allocated as u64).wrapping_sub(freed as u64);
        LIVE_BYTES[usize::from(owner.0)].fetch_add(change, Ordering::Relaxed);
    }
}

/// The layout of a block with its owner in front, which takes one unit of its alignment.
fn with_owner(size: usize, align: usize) -> Option<Layout> {
    Layout::from_size_align(size.checked_add(align)?, align).ok()
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

#[allow(unsafe_code, reason = "an allocator cannot be written without it")]
impl CountingAllocator {
    /// Allocates with a function of the system's allocator.
    fn allocate(layout: Layout, by_system: unsafe fn(&System, Layout) -> *mut u8) -> *mut u8 {
        let Some(whole) = with_owner(layout.size(), layout.align()) else {
            return std::ptr::null_mut();
        };
        // SAFETY: the size is at least the alignment, and so not zero.
        let start = unsafe { by_system(&System, whole) };
        if start.is_null() {
            return start;
        }
        let owner = OWNER.get();
        count(owner, 0, layout.size());
        // SAFETY: the block has `align` bytes before the caller's part.
        unsafe {
            start.write(owner.0);
            start.add(layout.align())
        }
    }
}

// SAFETY: each block is one of `System` with the same alignment, moved by a multiple of that alignment.
#[allow(unsafe_code, reason = "an allocator cannot be written without it")]
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        Self::allocate(layout, System::alloc)
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        Self::allocate(layout, System::alloc_zeroed)
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let align = layout.align();
        // SAFETY: `allocate` has returned the block for this layout, and has checked the longer one.
        unsafe {
            let start = block.sub(align);
            count(HeapOwner(start.read()), layout.size(), 0);
            System.dealloc(start, Layout::from_size_align_unchecked(layout.size() + align, align));
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        let align = layout.align();
        let Some(whole) = with_owner(size, align) else { return std::ptr::null_mut() };
        // SAFETY: as in `dealloc`. The system moves the owner with the block.
        unsafe {
            let before = Layout::from_size_align_unchecked(layout.size() + align, align);
            let start = System.realloc(block.sub(align), before, whole.size());
            if start.is_null() {
                return start;
            }
            count(HeapOwner(start.read()), layout.size(), size);
            start.add(align)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    #[test]
    fn a_block_counts_for_its_owner_until_anybody_frees_it() {
        let owner = HeapOwner(7);
        let account = allocate_for(owner);
        let mut numbers = black_box(vec![0_u64; 100]);
        drop(account);
        assert_eq!(live_bytes(owner), 800);
        let _other = allocate_for(HeapOwner(8));
        numbers[99] = 5;
        numbers.reserve_exact(900);
        assert_eq!((live_bytes(owner), numbers[0], numbers[99]), (8_000, 0, 5));
        drop(black_box(numbers));
        assert_eq!((live_bytes(owner), live_bytes(HeapOwner(8))), (0, 0));
    }
}
