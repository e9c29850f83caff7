//! Properties of an extent as a whole.

/// A set of properties of an extent. Its record batches share all of them but [`Self::TRANSACTIONAL`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ExtentFlags(u8);

impl ExtentFlags {
    /// No property.
    pub const NONE: Self = Self(0);

    /// The records have log-append time, stamped at the commit. Without [`Self::FINAL_HEADERS`] the
    /// extent's largest timestamp is that of all records. With it, each batch's header has its own.
    pub const LOG_APPEND_TIME: Self = Self(1);

    /// The batches' headers are as clients get them: base offset, timestamp type and largest
    /// timestamp are final. Only such an extent can have gaps between its batches, which key
    /// compaction leaves. Otherwise base offsets follow from that of the extent and the batches'
    /// last offset deltas.
    pub const FINAL_HEADERS: Self = Self(1 << 1);

    /// Some batches belong to transactions whose outcome only the state has. Without this flag, each aborted batch
    /// says so in its header.
    pub const TRANSACTIONAL: Self = Self(1 << 2);

    /// Reserved. Markers have no flag of their own, so that they join their neighbours.
    pub const CONTROL: Self = Self(1 << 3);

    /// The extent is too long to be read whole. The index of its object divides it by offset.
    pub const LONG: Self = Self(1 << 4);

    /// The extent stands for several others, which an index object lists at the extent's position. Its length is the sum of
    /// theirs.
    pub const INDEXED: Self = Self(1 << 5);

    const KNOWN: u8 = 0b11_1111;

    /// The set with these bits; `None` when one of them is unknown.
    pub const fn from_bits(bits: u8) -> Option<Self> {
        if bits & !Self::KNOWN == 0 { Some(Self(bits)) } else { None }
    }

    /// Its bits.
    pub const fn bits(self) -> u8 {
        self.0
    }

    /// Whether the set has all of `flags`.
    pub const fn contains(self, flags: Self) -> bool {
        self.0 & flags.0 == flags.0
    }

    /// The union with `flags`.
    #[must_use]
    pub const fn with(self, flags: Self) -> Self {
        Self(self.0 | flags.0)
    }

    /// The set without `flags`.
    #[must_use]
    pub const fn without(self, flags: Self) -> Self {
        Self(self.0 & !flags.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flag_has_a_bit_of_its_own_and_others_are_refused() {
        let named = [
            ExtentFlags::LOG_APPEND_TIME,
            ExtentFlags::FINAL_HEADERS,
            ExtentFlags::TRANSACTIONAL,
            ExtentFlags::CONTROL,
            ExtentFlags::LONG,
            ExtentFlags::INDEXED,
        ];
        let all = named.iter().fold(ExtentFlags::NONE, |set, flag| set.with(*flag));
        assert_eq!(all.bits(), (1 << named.len()) - 1);
        for bits in 0..=u8::MAX {
            let read = ExtentFlags::from_bits(bits);
            assert_eq!(read.map(ExtentFlags::bits), (bits & !all.bits() == 0).then_some(bits));
            for flag in named {
                assert!(read.is_none_or(|set| set.contains(flag) == (bits & flag.bits() != 0)));
            }
        }
    }
}
