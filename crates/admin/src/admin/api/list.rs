//! Lists: their search, their pages, and numbers with bounds.

use std::borrow::Cow;

use ottla_client::admin::NodeClient;
use ottla_client::admin_operation::AdminOperation;
use ottla_client::failure::Failure;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A number from 1 to `MAX`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(try_from = "usize")]
pub struct UpTo<const MAX: usize, const DEFAULT: usize>(pub usize);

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

/// The most items of a page.
pub type PageLimit = UpTo<PAGE_ITEMS_MAX, 100>;

const PAGE_ITEMS_MAX: usize = 10_000;

/// A search, and a page of its results.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ListQuery {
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
    /// One page of all items.
    pub fn page(all: impl Iterator<Item = T>, skip: usize, limit: PageLimit) -> Self {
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

/// Asks a node for all pages of a list.
pub async fn all_pages<T: DeserializeOwned>(
    node: &NodeClient,
    operation: AdminOperation<ListQuery, ApiList<T>>,
) -> Result<Vec<T>, Failure> {
    let mut items = Vec::new();
    loop {
        let query = ListQuery { skip: items.len(), ..ListQuery::longest_page("") };
        let page = node.ask(operation, &query).await?;
        let is_last = page.items.len() < PAGE_ITEMS_MAX;
        items.extend(page.items);
        if is_last {
            return Ok(items);
        }
    }
}

impl ListQuery {
    /// The first page of a search, with as many items as a node sends.
    pub fn longest_page(search: &str) -> Self {
        Self { search: search.to_owned(), skip: 0, limit: UpTo(PAGE_ITEMS_MAX) }
    }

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
