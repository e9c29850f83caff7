//! Listings of any length, in bounded memory.

use std::collections::VecDeque;

use crate::limits::LIST_PARTS_MAX;
use crate::{ListedObject, ListedPart, Store, StoreError};

/// Lists folders, part by part.
#[derive(Debug)]
pub struct FolderListing<'a> {
    store: &'a dyn Store,
    folders: VecDeque<String>,
    /// The position in the first folder, and the number of its parts so far.
    position: Option<(String, u32)>,
}

impl<'a> FolderListing<'a> {
    /// Nothing is listed yet.
    pub fn new(store: &'a dyn Store, folders: impl IntoIterator<Item = String>) -> Self {
        Self { store, folders: folders.into_iter().collect(), position: None }
    }

    /// The next objects, which may be none; `None` at the end.
    ///
    /// # Errors
    /// When the store does not answer, or never ends a listing.
    pub async fn next(&mut self) -> Result<Option<Vec<ListedObject>>, StoreError> {
        let Some(folder) = self.folders.front() else { return Ok(None) };
        let (token, parts) = self.position.clone().unzip();
        if parts >= Some(LIST_PARTS_MAX) {
            return Err(StoreError::Invalid {
                key: folder.clone(),
                reason: "the listing does not end".to_owned(),
            });
        }
        let ListedPart { objects, next } = self.store.list_part(folder, token.as_deref()).await?;
        self.position = next.map(|token| (token, parts.unwrap_or(0) + 1));
        if self.position.is_none() {
            self.folders.pop_front();
        }
        Ok(Some(objects))
    }

    /// Collects what a function makes of each object.
    ///
    /// # Errors
    /// As [`Self::next`].
    pub async fn collect<T, C: Default + Extend<T>>(
        mut self,
        mut keep: impl FnMut(ListedObject) -> Option<T>,
    ) -> Result<C, StoreError> {
        let mut kept = C::default();
        while let Some(objects) = self.next().await? {
            kept.extend(objects.into_iter().filter_map(&mut keep));
        }
        Ok(kept)
    }
}

/// The length of an object by a listing of its folder; `None` when that lacks it.
///
/// # Errors
/// When the store does not answer.
pub async fn listed_size(store: &dyn Store, key: &str) -> Result<Option<u64>, StoreError> {
    let folder = key.rsplit_once('/').map_or("", |(folder, _)| folder);
    let listing = FolderListing::new(store, [folder.to_owned()]);
    let sizes: Vec<u64> =
        listing.collect(|object| (object.key == key).then_some(object.size)).await?;
    Ok(sizes.first().copied())
}
