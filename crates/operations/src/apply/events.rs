//! The key `events` of a manifest: the switch of `__ottla_events`.

use ottla_client::cluster::ClusterClient;
use ottla_client::events::{are_events_on, check_events_switch};
use ottla_client::failure::Failure;
use ottla_config::parse_switch;
use ottla_control_api::ClusterTopic;
use serde::de::{Error as _, Unexpected};
use serde::{Deserialize as _, Deserializer};

use super::manifest::Manifest;
use super::plan::PlanLine;

/// Reads a switch in any spelling of the settings.
pub fn switch<'de, D: Deserializer<'de>>(parser: D) -> Result<Option<bool>, D::Error> {
    let text = String::deserialize(parser)?;
    let refusal = || D::Error::invalid_value(Unexpected::Str(&text), &"true or false for events");
    parse_switch(text.trim()).map(Some).ok_or_else(refusal)
}

/// Whether the cluster has to change for the declared state. A broker validates that change.
pub async fn needs_switch(client: &mut ClusterClient, turns_on: bool) -> Result<bool, Failure> {
    let is_on = are_events_on(client).await?;
    // A namespace's user always sees them as off, and must not hear that the file is up to date.
    if !(is_on && turns_on) {
        check_events_switch(client, turns_on).await?;
    }
    Ok(is_on != turns_on)
}

/// The line of that change in a plan.
pub fn switch_line(turns_on: bool) -> PlanLine {
    let detail = format!("{}: {} -> {turns_on}", ClusterTopic::EVENTS_ENABLE, !turns_on);
    PlanLine { action: "update", kind: "config", name: "cluster".to_owned(), detail }
}

/// Adds the switch to an operator's manifest, if it is on. So the file of a cluster without events turns off none elsewhere.
pub async fn export_events(
    client: &mut ClusterClient,
    manifest: &mut Manifest,
) -> Result<(), Failure> {
    if client.context().security.namespace.name().is_none() {
        manifest.events = are_events_on(client).await?.then_some(true);
    }
    Ok(())
}
