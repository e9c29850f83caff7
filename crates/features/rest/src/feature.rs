//! The parts that this crate adds to a node.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use ottla_config::Config;
use ottla_node::{Feature, FeatureListener, HttpApiKind, HttpSources, ListenerTasks, OptionsError};
use ottla_object_io::StoreUrl;

use crate::api::http_api;
use crate::state::RestState;

#[derive(Debug)]
struct RestFeature {
    rejects_whole_batch: bool,
}

/// The feature. It serves `rest.listen`.
pub fn feature(config: &Config, _: &StoreUrl) -> Result<Arc<dyn Feature>, OptionsError> {
    Ok(Arc::new(RestFeature { rejects_whole_batch: config.rest.reject_whole_batch }))
}

impl Feature for RestFeature {
    fn listener(&self, api: HttpApiKind, sources: HttpSources<'_>) -> Option<FeatureListener> {
        (api == HttpApiKind::Rest).then(|| {
            let mut state =
                RestState::start(sources.registry.service().clone(), sources.registry.clone());
            state.rejects_whole_batch = self.rejects_whole_batch;
            FeatureListener { api: http_api(state.clone()), tasks: Some(Box::new(state)) }
        })
    }
}

impl ListenerTasks for RestState {
    fn failed(&self) -> BoxFuture<'_, &'static str> {
        Box::pin(Self::failed(self))
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(Self::stop(self))
    }
}
