//! Lists: their search, their pages, and numbers with bounds.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

/// A number from 1 to `MAX`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(try_from = "usize")]
pub(super) struct UpTo<const MAX: usize, const DEFAULT: usize>(pub usize);

impl<const MAX: usize, const DEFAULT: usize> Default for UpTo<MAX, DEFAULT> {
    fn default() -> Self {
        Self(DEFAULT)
    }
}

impl<const MAX: usize, const DEFAULT: usize> TryFrom<usize> for UpTo<MAX, DEFAULT> {
    type Error = String;

    fn try_from(number: usize) -> Result<Self, String> {
        (1..=MAX)
            .contains(&number)
            .then_some(Self(number))
            .ok_or_else(|| format!("{number} is not from 1 to {MAX}"))
    }
}

impl<const MAX: usize, const DEFAULT: usize> JsonSchema for UpTo<MAX, DEFAULT> {
    fn schema_name() -> Cow<'static, str> {
        format!("UpTo{MAX}").into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "integer", "minimum": 1, "maximum": MAX})
    }
}

pub(super) type PageLimit = UpTo<10_000, 100>;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct ListQuery {
    /// Only items with this text in a name, in any case.
    pub search: String,
    /// The number of items before the page.
    pub skip: usize,
    /// The most items of the page.
    pub limit: PageLimit,
}

/// A page of a list.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}List")]
pub struct ApiList<T> {
    /// The items of this page.
    pub items: Vec<T>,
    /// The number of items on all pages.
    pub total: usize,
}

impl<T> ApiList<T> {
    pub(super) fn page(all: impl Iterator<Item = T>, skip: usize, limit: PageLimit) -> Self {
        let mut list = Self { items: Vec::new(), total: 0 };
        for item in all {
            if list.total >= skip && list.items.len() < limit.0 {
                list.items.push(item);
            }
            list.total += 1;
        }
        list
    }
}

impl ListQuery {
    /// The page among the items that match. `names` are the searched texts of an item.
    pub fn page<T, const N: usize>(
        &self,
        all: impl IntoIterator<Item = T>,
        names: fn(&T) -> [&str; N],
    ) -> ApiList<T> {
        let search = self.search.to_lowercase();
        let matches = |item: &T| {
            search.is_empty()
                || names(item).iter().any(|name| name.to_lowercase().contains(&search))
        };
        ApiList::page(all.into_iter().filter(matches), self.skip, self.limit)
    }
}
