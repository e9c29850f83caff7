//! A listing, page by page.
//!
//! A store that skips many deleted keys returns empty pages with a token. So each page has a timeout and attempts of its
//! own, and entries have none.

use object_store::list::{PaginatedListOptions, PaginatedListResult};
use object_store::path::Path;
use tokio::time::timeout;

use super::CloudStore;
use super::requests::may_pass;
use crate::backend::classify::classify;
use crate::backend::client::{checked_path, push_listed};
use crate::limits::{LIST_PAGES_MAX, READ_ATTEMPTS_MAX, READ_TIMEOUT};
use crate::{ListedPart, StoreError, keys};

impl CloudStore {
    /// The pages from a token on, until they have `enough` entries.
    pub(super) async fn list_pages(
        &self,
        prefix: &str,
        token: Option<&str>,
        enough: usize,
    ) -> Result<ListedPart, StoreError> {
        let folder = if prefix.is_empty() { Path::default() } else { checked_path(prefix)? };
        let whole: Path = self.prefix.parts().chain(folder.parts()).collect();
        let whole = (!whole.as_ref().is_empty()).then(|| format!("{whole}/"));
        let invalid = |reason: String| StoreError::Invalid { key: prefix.to_owned(), reason };
        let (mut objects, mut token) = (Vec::new(), token.map(str::to_owned));
        for number in 0..LIST_PAGES_MAX {
            let page = self.page(&folder, whole.as_deref(), token.as_ref(), number == 0).await?;
            for entry in &page.result.objects {
                if let Some(parts) = entry.location.prefix_match(&self.prefix) {
                    push_listed(&mut objects, prefix, &parts.collect(), entry)?;
                }
            }
            let next = page.page_token.filter(|next| !next.is_empty());
            if next.is_some() && next == token {
                return Err(invalid("the listing returns the same page again".to_owned()));
            }
            if next.is_none() || objects.len() >= enough {
                objects.sort_by(|a, b| a.key.cmp(&b.key));
                return Ok(ListedPart { objects, next });
            }
            token = next;
        }
        Err(invalid(format!("the listing has more than {LIST_PAGES_MAX} pages")))
    }

    /// The layer above counts and repeats the first page.
    async fn page(
        &self,
        folder: &Path,
        whole: Option<&str>,
        token: Option<&String>,
        is_first: bool,
    ) -> Result<PaginatedListResult, StoreError> {
        let mut attempt = 1;
        loop {
            let options = PaginatedListOptions { page_token: token.cloned(), ..Default::default() };
            let page = match timeout(READ_TIMEOUT, self.pages.list_paginated(whole, options)).await
            {
                Ok(page) => page.map_err(|error| classify(folder, &error)),
                Err(_) => Err(StoreError::no_response(folder.as_ref(), READ_TIMEOUT)),
            };
            if is_first {
                return page;
            }
            self.requests.count("list", keys::area(folder.as_ref()), page.as_ref().err());
            match &page {
                Err(error) if may_pass(error) && attempt < READ_ATTEMPTS_MAX => {
                    self.requests.pause(attempt, error).await;
                }
                _ => return page,
            }
            attempt += 1;
        }
    }
}
