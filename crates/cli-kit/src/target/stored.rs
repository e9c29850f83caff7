//! The target's control plane and object store.

use std::sync::Arc;

use ottla_client::address::ListenerSet;
use ottla_client::failure::Failure;
use ottla_config::Config;
use ottla_model::{ClusterId, HostPort, is_loopback};
use ottla_node::object_store;
use ottla_operations::tunnel::{AdminTunnel, only_on_its_machine};
use ottla_operations::{
    AccessError, ClusterPlace, FoundCluster, NodeTransport, TargetSettings, check_marker,
    node_transport, refuse_other_store,
};

use super::TargetArgs;
use super::listeners::{given_listeners, names_node};
use super::sighting::Sighting;
use crate::connection::context;
use crate::runtime::block_on;

impl TargetArgs {
    /// Finds the target's running controllers, or its stopped node.
    ///
    /// # Errors
    /// When there is none, or two.
    pub async fn find(&self) -> Result<FoundCluster, Failure> {
        Box::pin(self.signed_in()?.find_cluster()).await
    }

    async fn find_cluster(&self) -> Result<FoundCluster, Failure> {
        self.note_server_flags();
        let settings = self.load()?;
        let Some((listeners, seen)) =
            self.answering_listeners(&settings, names_node(&settings)).await?
        else {
            let found = settings.find().await?;
            // Settings with nothing but silent listeners may be those of the default directory, not of the default port.
            let is_default_port = !names_node(&settings) && found.directory.is_none();
            if is_default_port && given_listeners(self, &settings).is_some() {
                return Err(Failure::new(
                    "the listeners in the settings do not answer: start that node, or pass its \
                     --data-dir",
                ));
            }
            return Ok(found);
        };
        if let Some(found) = self.agreeing_settings(&settings, &seen).await? {
            return Ok(found);
        }
        let node = listeners.admin(&context()).await?;
        let seen = Sighting::by_admin(&node).await?;
        let addresses: Vec<HostPort> = seen.controllers.iter().cloned().collect();
        let has_certificate = !matches!(
            node_transport(settings.config()).map_err(anyhow::Error::from)?,
            NodeTransport::Plaintext
        );
        let running = if context().security.has_identity() && !has_certificate {
            let tunnel = Arc::new(AdminTunnel::new(node));
            let connected = settings.clone().with_tunnel(tunnel.clone()).connect(&addresses).await;
            connected.map_err(|error| tunnel.explain(error.into()))?
        } else if !is_loopback(&node.address) && addresses.iter().all(is_loopback) {
            return Err(only_on_its_machine(&node));
        } else {
            settings.connect(&addresses).await?
        };
        let asked = format!("the controller at {}", running.addresses[0]);
        seen.check_same(&Sighting::by_controllers(&running, asked).await)?;
        Ok(FoundCluster::running(settings.config().clone(), running))
    }

    /// The listeners that name the target, and their answer. `None`: the settings name it alone. A silent variable
    /// yields to them only if they `name_enough` for the command, without a default.
    async fn answering_listeners(
        &self,
        settings: &TargetSettings,
        name_enough: bool,
    ) -> Result<Option<(ListenerSet, Sighting)>, Failure> {
        let Some(listeners) = given_listeners(self, settings) else { return Ok(None) };
        let may_yield =
            self.given_addresses().is_none() || (name_enough && !self.has_address_flag());
        let seen = match Sighting::by_listeners(&listeners).await? {
            Some(seen) => seen,
            None if may_yield => return Ok(None),
            // This attempt waits for an election, and has the reason of its failure.
            None => Sighting::by_admin(&listeners.admin(&context()).await?).await?,
        };
        Ok(Some((listeners, seen)))
    }

    /// The cluster of the settings, which must be the one that listeners have shown. `None`: they name none that can
    /// be reached from here.
    pub(super) async fn agreeing_settings(
        &self,
        settings: &TargetSettings,
        seen: &Sighting,
    ) -> Result<Option<FoundCluster>, Failure> {
        if !names_node(settings) {
            // The default directory is no target here. It has the store and the settings, if this node runs on it.
            let Ok(Some(found)) = settings.find_by_directory().await else { return Ok(None) };
            return Ok((found.is_running_on_directory && check_found(&found, seen).await.is_ok())
                .then_some(found));
        }
        // A file or the environment may describe a node on another machine. A variable never replaces a flag, though.
        let is_demanded = (self.has_setting_flags() && !self.has_address_flag())
            || ["data-dir", "controllers"].iter().any(|flag| self.settings.has_flag(flag));
        match settings.find().await {
            Ok(found) => check_found(&found, seen).await.map(|()| Some(found)),
            Err(AccessError::NoController(_)) if seen.has_other_controllers(settings.config()) => {
                Err(seen.contradicted_by("the settings list other controllers, which are silent"))
            }
            Err(AccessError::NoData(_) | AccessError::NoController(_)) if !is_demanded => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// The settings of a command that reads the object store alone, so that no node has to run. A cluster that does run
    /// must use that store.
    ///
    /// # Errors
    /// When parts of the target disagree, or an address is all of it.
    pub fn store_settings(&self) -> Result<Config, Failure> {
        self.signed_in()?.find_store_settings()
    }

    fn find_store_settings(&self) -> Result<Config, Failure> {
        let settings = self.load()?;
        let has_url = settings.is_given("object_store.url");
        block_on(async {
            let seen = match self.given_addresses() {
                Some(_) => {
                    self.answering_listeners(&settings, has_url || names_node(&settings)).await?
                }
                None => None,
            };
            let found = if seen.is_some() {
                self.find().await?
            } else {
                self.note_server_flags();
                if has_url && !names_node(&settings) {
                    return Ok(settings.config().clone());
                }
                match settings.find().await {
                    Ok(found) => found,
                    Err(
                        error @ (AccessError::TwoDefaults { .. }
                        | AccessError::TwoClusters { .. }
                        | AccessError::OtherPort { .. }),
                    ) => return Err(error.into()),
                    // The store outlives its nodes and their files.
                    Err(_) => return Ok(settings.config().clone()),
                }
            };
            if !found.names_store() {
                return Err(AccessError::NoStore.into());
            }
            if let ClusterPlace::Running(running) = &found.place {
                refuse_other_store(&found.config, running).await?;
            }
            Ok(found.config)
        })
    }

    /// Says where a cluster was found.
    pub fn place_text(found: &FoundCluster) -> String {
        let place = match &found.place {
            ClusterPlace::Running(running) => format!("at controller {}", running.addresses[0]),
            ClusterPlace::Stopped(node) => format!("in {} (stopped)", node.path().display()),
        };
        let store =
            found.config.object_store.url.as_ref().and(object_store(&found.config, None).ok());
        store.map_or(place.clone(), |(url, _)| format!("{place}, object store {url}"))
    }
}

/// Fails unless the settings have led to the cluster that listeners have shown.
async fn check_found(found: &FoundCluster, seen: &Sighting) -> Result<(), Failure> {
    match &found.place {
        ClusterPlace::Running(running) => {
            let asked = format!("the settings' controller {}", running.addresses[0]);
            seen.check_same(&Sighting::by_controllers(running, asked).await)
        }
        ClusterPlace::Stopped(node) => Err(seen.contradicted_by(&format!(
            "the settings name the stopped node in {}",
            node.path().display()
        ))),
    }
}

/// Fails unless the store of the settings has the marker of the cluster that listeners have shown.
pub(super) async fn check_store_of(config: &Config, seen: &Sighting) -> Result<(), Failure> {
    let invalid = || Failure::new(format!("{} reports no cluster id", seen.asked));
    Ok(check_marker(config, ClusterId::parse(&seen.cluster).ok_or_else(invalid)?).await?)
}
