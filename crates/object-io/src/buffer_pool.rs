//! Large buffers that are used again.
//!
//! The allocator soon returns the pages of a large buffer to the system. The next buffer then takes a page fault for every
//! 4 KiB, which costs more than receiving the bytes. So the process keeps *idle* buffers, up to a bound. A buffer in use
//! counts in the budget of its user, and is at most an eighth longer than that user needs.
//!
//! The pool keeps nothing until [`BufferPool::set_idle_max`] is called.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::limits::POOLED_BYTES_MIN;

static OF_PROCESS: BufferPool = BufferPool::new();

/// The idle buffers.
#[derive(Debug)]
pub struct BufferPool(Mutex<IdleBuffers>);

#[derive(Debug)]
struct IdleBuffers {
    /// By their lengths, and the numbers of their returns.
    by_length: BTreeMap<(usize, u64), Vec<u8>>,
    /// The length of each, by the number of its return.
    by_age: BTreeMap<u64, usize>,
    returns: u64,
    /// The number of returns at the last [`BufferPool::release_unused`].
    returns_at_release: u64,
    bytes: usize,
    bytes_max: usize,
}

impl IdleBuffers {
    /// Removes the oldest buffers while a condition holds. The caller frees them outside of the lock.
    fn remove_oldest(&mut self, condition: impl Fn(&Self, u64) -> bool) -> Vec<Vec<u8>> {
        let mut removed = Vec::new();
        while let Some((&number, &length)) = self.by_age.first_key_value()
            && condition(self, number)
        {
            removed.extend(self.remove(length, number));
        }
        removed
    }

    fn remove(&mut self, length: usize, number: u64) -> Option<Vec<u8>> {
        self.by_age.remove(&number);
        self.bytes -= length;
        self.by_length.remove(&(length, number))
    }
}

impl BufferPool {
    const fn new() -> Self {
        Self(Mutex::new(IdleBuffers {
            by_length: BTreeMap::new(),
            by_age: BTreeMap::new(),
            returns: 0,
            returns_at_release: 0,
            bytes: 0,
            bytes_max: 0,
        }))
    }

    /// The pool of all [`PooledBuffer`]s.
    pub fn of_process() -> &'static Self {
        &OF_PROCESS
    }

    /// Sets the bound on idle buffers, in bytes.
    pub fn set_idle_max(&self, bytes: usize) {
        self.0.lock().bytes_max = bytes;
    }

    /// The bytes of the idle buffers.
    pub fn idle_bytes(&self) -> usize {
        self.0.lock().bytes
    }

    /// Frees the buffers that were idle since the last call.
    pub fn release_unused(&self) {
        let mut idle = self.0.lock();
        let unused = idle.remove_oldest(|idle, number| number < idle.returns_at_release);
        idle.returns_at_release = idle.returns;
        drop(idle);
        drop(unused);
    }

    fn take(&'static self, capacity: usize) -> PooledBuffer {
        let memory = if capacity < POOLED_BYTES_MIN {
            vec![0; capacity]
        } else {
            // A few common lengths are found again more often than any.
            let step = 1 << (capacity.ilog2() - 4);
            self.take_idle(capacity).unwrap_or_else(|| vec![0; capacity.next_multiple_of(step)])
        };
        PooledBuffer { memory, filled: 0, capacity, pool: self }
    }

    /// The shortest idle buffer that fits, and of those the one that was used last.
    fn take_idle(&self, capacity: usize) -> Option<Vec<u8>> {
        let mut idle = self.0.lock();
        let fitting = (capacity, 0)..=(capacity + capacity / 8, u64::MAX);
        let (&(shortest, _), _) = idle.by_length.range(fitting).next()?;
        let (&(length, number), _) = idle.by_length.range(..=(shortest, u64::MAX)).next_back()?;
        idle.remove(length, number)
    }

    fn keep(&self, memory: Vec<u8>) {
        let mut idle = self.0.lock();
        let number = idle.returns;
        idle.returns += 1;
        idle.bytes += memory.len();
        idle.by_age.insert(number, memory.len());
        idle.by_length.insert((memory.len(), number), memory);
        let surplus = idle.remove_oldest(|idle, _| idle.bytes > idle.bytes_max);
        drop(idle);
        drop(surplus);
    }
}

/// A buffer of a fixed capacity. Its memory returns to the pool when it is dropped, or the last slice of its bytes.
#[derive(Debug)]
pub struct PooledBuffer {
    /// Behind `filled` it has the bytes of an earlier user.
    memory: Vec<u8>,
    filled: usize,
    capacity: usize,
    pool: &'static BufferPool,
}

impl PooledBuffer {
    /// An empty buffer.
    pub fn new(capacity: usize) -> Self {
        OF_PROCESS.take(capacity)
    }

    /// The bytes that it can still take.
    pub fn room(&self) -> usize {
        self.capacity - self.filled
    }

    /// Appends bytes.
    ///
    /// # Panics
    /// When they exceed its room.
    pub fn put(&mut self, bytes: &[u8]) {
        self.unfilled()[..bytes.len()].copy_from_slice(bytes);
        self.filled += bytes.len();
    }

    /// Its room, for a system call that fills it.
    pub(crate) fn unfilled(&mut self) -> &mut [u8] {
        &mut self.memory[self.filled..self.capacity]
    }

    /// Notes that the first bytes of its room were filled.
    pub(crate) fn advance(&mut self, bytes: usize) {
        assert!(bytes <= self.room(), "only the room of a buffer is filled");
        self.filled += bytes;
    }

    /// The filled bytes.
    pub fn freeze(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for PooledBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.memory[..self.filled]
    }
}

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        if self.memory.len() >= POOLED_BYTES_MIN {
            self.pool.keep(std::mem::take(&mut self.memory));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn a_buffer_is_used_again_after_its_last_slice_and_shows_nothing_of_its_past() {
        static POOL: BufferPool = BufferPool::new();
        POOL.set_idle_max(4 * MIB);
        let mut first = POOL.take(MIB);
        first.put(b"secret");
        let address = first.as_ref().as_ptr();
        let slice = first.freeze().slice(1..3);
        assert_eq!((POOL.idle_bytes(), &slice[..]), (0, &b"ec"[..]));
        drop(slice);
        let much_shorter = POOL.take(MIB / 2);
        assert_eq!((POOL.idle_bytes(), much_shorter.room()), (MIB, MIB / 2));
        let mut second = POOL.take(MIB - 100);
        second.put(b"x");
        assert_eq!((second.as_ref().as_ptr(), second.room()), (address, MIB - 101));
        assert_eq!(second.freeze(), b"x"[..]);
    }

    #[test]
    fn idle_buffers_have_a_bound_and_are_freed_when_they_stay_unused() {
        static POOL: BufferPool = BufferPool::new();
        drop(POOL.take(MIB));
        assert_eq!(POOL.idle_bytes(), 0);
        POOL.set_idle_max(3 * MIB);
        drop([(); 5].map(|()| POOL.take(MIB)));
        POOL.release_unused();
        assert_eq!(POOL.idle_bytes(), 3 * MIB);
        drop(POOL.take(MIB));
        POOL.release_unused();
        assert_eq!(POOL.idle_bytes(), MIB);
        POOL.release_unused();
        assert_eq!(POOL.idle_bytes(), 0);
    }
}
