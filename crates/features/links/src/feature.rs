//! The parts that this crate adds to a node.

use std::sync::Arc;

use ottla_admin::{AdminFeature, ConsoleEntry, ConsolePlace, console_files};
use ottla_config::Config;
use ottla_jobs::JobKind;
use ottla_monitor::observer::ObservedFeature;
use ottla_node::{Feature, JobSurroundings, OptionsError};
use ottla_object_io::StoreUrl;
use ottla_service::FairSemaphore;

use crate::api::{LinkApiState, OPERATIONS};
use crate::dependents::dependents;
use crate::limits::LINK_TURNS;
use crate::observer::ObservedLinks;
use crate::sealing::LinkSecret;
use crate::worker::link_job;

#[derive(Debug)]
struct LinkFeature {
    /// Encrypts the credentials of sources.
    secret: LinkSecret,
}

/// The feature. Every broker runs links.
pub fn feature(config: &Config, _: &StoreUrl) -> Result<Arc<dyn Feature>, OptionsError> {
    let secret = config.security.link_secret.as_ref().or(config.security.token_secret.as_ref());
    Ok(Arc::new(LinkFeature { secret: LinkSecret::new(secret.map(|secret| secret.reveal())) }))
}

impl Feature for LinkFeature {
    fn admin(&self) -> AdminFeature {
        let state =
            LinkApiState { secret: self.secret.clone(), turns: FairSemaphore::new(LINK_TURNS) };
        AdminFeature {
            operations: OPERATIONS,
            state: Some(Arc::new(state)),
            topic_dependents: Some(|call, used| Box::pin(dependents(call, used))),
            console_files: console_files!["pages/links.js"],
            console_entries: &[ConsoleEntry {
                file: "pages/links.js",
                function: "links",
                place: ConsolePlace::ClusterPage,
            }],
        }
    }

    fn observer(&self) -> Option<Arc<dyn ObservedFeature>> {
        Some(Arc::new(ObservedLinks::default()))
    }

    fn job(&self, surroundings: &JobSurroundings) -> Option<JobKind> {
        Some(link_job(
            surroundings.service.clone()?,
            surroundings.merge.clone(),
            self.secret.clone(),
        ))
    }
}
