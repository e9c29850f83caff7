//! The shares of users in a table that any of them can fill.
//!
//! A user may hold as much as it leaves free. One user therefore gets less than half of a table, and the next one still
//! finds room. The last twentieth is for operators.

use imbl::OrdMap;
use ottla_format::limits::SECURITY_TABLE_BYTES_MAX;
use ottla_model::Principal;

use super::SecurityEntry;

/// Users leave one part in this many of a table to operators.
const RESERVED_PART: usize = 20;

#[derive(Clone, Copy, Debug, Default)]
struct TableUse {
    entries: usize,
    bytes: usize,
}

/// The use of one table.
#[derive(Clone, Default)]
pub(super) struct TableShares {
    total: TableUse,
    by_holder: OrdMap<Principal, TableUse>,
}

impl TableShares {
    /// Notes that an entry is added, removed or replaced.
    pub fn replace(&mut self, before: Option<&SecurityEntry>, after: Option<&SecurityEntry>) {
        for (entry, sign) in [(before, -1), (after, 1)] {
            let Some(entry) = entry else { continue };
            let changed = |used: TableUse| TableUse {
                entries: used.entries.strict_add_signed(sign),
                bytes: used.bytes.strict_add_signed(sign * entry.text_bytes().cast_signed()),
            };
            self.total = changed(self.total);
            let Some(holder) = entry.holder() else { continue };
            let held = changed(self.by_holder.remove(holder).unwrap_or_default());
            if held.entries > 0 {
                self.by_holder.insert(holder.clone(), held);
            }
        }
    }

    /// Whether the holder of an entry stays within its share. An entry that does not grow always fits.
    pub fn has_room(&self, before: Option<&SecurityEntry>, after: &SecurityEntry) -> bool {
        let is_no_larger = |before: &SecurityEntry| after.text_bytes() <= before.text_bytes();
        let Some(holder) = after.holder().filter(|_| !before.is_some_and(is_no_larger)) else {
            return true;
        };
        let mut shares = self.clone();
        shares.replace(before, Some(after));
        let held = shares.by_holder[holder];
        let fits = |held, total, max: usize| held + total <= max - max / RESERVED_PART;
        fits(held.entries, shares.total.entries, after.table().entries_max())
            && fits(held.bytes, shares.total.bytes, SECURITY_TABLE_BYTES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::GroupConfigEntry;

    /// Adds entries of a user until it has no room, and returns their number.
    fn fill(shares: &mut TableShares, user: &str, value_bytes: usize) -> usize {
        let entry = GroupConfigEntry {
            group: "g".repeat(100).as_str().into(),
            configs: [("name".to_owned(), "v".repeat(value_bytes))].into(),
            editor: Some(Principal::user(user)),
            letter_owner: None,
        };
        let entry = SecurityEntry::GroupConfigs(entry.into());
        let mut added = 0;
        while shares.has_room(None, &entry) {
            shares.replace(None, Some(&entry));
            added += 1;
        }
        assert!(added == 0 || shares.has_room(Some(&entry), &entry));
        added
    }

    #[test]
    fn one_user_has_room_for_100_000_groups_and_leaves_room_for_others_and_operators() {
        let mut shares = TableShares::default();
        assert!((100_000..125_000).contains(&fill(&mut shares, "first", 100)));
        assert!(fill(&mut shares, "second", 4_000) > 1_000);
        for user in 0..40 {
            fill(&mut shares, &user.to_string(), 4_000);
        }
        assert!(shares.total.bytes <= SECURITY_TABLE_BYTES_MAX / 100 * 96);
    }
}
