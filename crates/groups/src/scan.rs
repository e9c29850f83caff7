//! Loads the groups with members that no request loads.
//!
//! A request loads its group. Members that died together with their broker send none, so the
//! coordinator has to begin their sessions by itself. Otherwise they would stay members for ever,
//! and the offsets of their groups would never expire.
//!
//! Kafka's coordinator loads all of its groups when it starts. This one scans the control plane for
//! groups with members at its start and at intervals. The later scans find groups that moved here,
//! that a fenced registration released, and that could not be loaded before.

use ottla_control_api::CallError;
use ottla_env::compiled_once;
use ottla_model::GroupId;
use tracing::debug;

use super::budget::{MemoryPriority, NO_CLIENT};
use super::coordinator::GroupCoordinator;
use super::limits;

impl GroupCoordinator {
    /// Loads the groups of this broker that have members, now and every [`limits::SCAN_INTERVAL`].
    /// Never returns. Dropping it is safe at any moment.
    #[compiled_once]
    pub async fn load_groups_with_members(&self) {
        loop {
            if let Err(error) = self.scan().await {
                debug!(%error, "the scan for groups with members failed");
            }
            ottla_env::delay(limits::SCAN_INTERVAL).await;
        }
    }

    async fn scan(&self) -> Result<(), CallError> {
        let mut after = None;
        loop {
            let page = self.control.groups_with_members(after, limits::SCAN_PAGE_GROUPS).await?;
            let Some(last) = page.last() else { return Ok(()) };
            self.load_page(&page).await;
            after = Some(last.clone());
            ottla_env::delay(limits::SCAN_PAGE_PAUSE).await;
        }
    }

    /// Loads the groups of a page that are not in memory. Returns when each is loaded or has
    /// failed.
    async fn load_page(&self, groups: &[GroupId]) {
        let author = self.author.author();
        let mut loading = Vec::new();
        for group in groups {
            let is_full = self.loaded() >= limits::SCAN_LOADED_MAX;
            if is_full || self.is_coordinated_elsewhere(group, author) {
                continue;
            }
            if let Ok(handle) = self.start(group, author, NO_CLIENT, MemoryPriority::Member) {
                loading.push((group, handle.is_loaded));
            }
        }
        for (group, mut is_loaded) in loading {
            if is_loaded.wait_for(|is_loaded| *is_loaded).await.is_err() {
                // Its task has ended; the next scan finds the group again.
                self.loaded_groups.remove_ended(group);
            }
        }
    }
}
