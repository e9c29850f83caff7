//! Bounds that follow the memory of the process.

/// The position of all scaled bounds between their smallest and their full size, in percent. The default is the full
/// size. From there to 200, some bounds grow to a largest size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MemoryScale(u8);

impl MemoryScale {
    /// Every bound has its smallest size.
    pub const SMALLEST: Self = Self(0);
    /// Every bound has its full size.
    pub const FULL: Self = Self(100);
    /// Every bound has its largest size.
    pub const LARGEST: Self = Self(200);

    /// All scales, the largest first.
    pub fn descending() -> impl Iterator<Item = Self> {
        (Self::SMALLEST.0..=Self::LARGEST.0).rev().map(Self)
    }

    /// The scale that is this many percent of the way from the full to the largest one.
    pub fn grown_by(percent: u64) -> Self {
        Self(Self::FULL.0 + percent.min(100) as u8)
    }
}

impl Default for MemoryScale {
    fn default() -> Self {
        Self::FULL
    }
}

/// A bound that follows the scale. At its smallest size, the largest valid request still passes.
#[derive(Clone, Copy, Debug)]
pub struct ScaledBound {
    smallest: usize,
    full: usize,
    largest: usize,
}

impl ScaledBound {
    /// A bound from `smallest` to `full`.
    pub const fn new(smallest: usize, full: usize) -> Self {
        assert!(smallest <= full, "less memory never raises a bound");
        Self { smallest, full, largest: full }
    }

    /// The same bound, which grows beyond its full size on large machines.
    pub const fn growing_to(self, largest: usize) -> Self {
        assert!(self.full <= largest, "more memory never lowers a bound");
        Self { largest, ..self }
    }

    /// The bound at a scale.
    pub const fn at(self, scale: MemoryScale) -> usize {
        match scale.0.checked_sub(MemoryScale::FULL.0) {
            Some(percent) => between(self.full, self.largest, percent),
            None => between(self.smallest, self.full, scale.0),
        }
    }
}

const fn between(from: usize, to: usize, percent: u8) -> usize {
    from + ((to - from) as u64 * percent as u64 / 100) as usize
}
