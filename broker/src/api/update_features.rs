//! UpdateFeatures (key 57), versions 0–2.
//!
//! The features in ApiVersions say what clients can rely on. They follow from the feature level of the
//! cluster, which an operator raises after an upgrade: `ottla cluster upgrade finalize`. So a request can
//! only ask for the present levels. The refusal of a higher one says what to set.
//!
//! A request does not raise the feature level. A raise ends every controller of an older version, so the
//! command asks all of them first. Kafka's levels are too coarse, too: several of Ottla's share one.
//!
//! - v1: types of changes, and a request that only checks. v2: no results for single features.
//!
//! Sources: KIP-584, Kafka's `UpdateFeaturesRequest.json`, `FeatureControlManager.updateFeature`.

use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::update_features_response::UpdatableFeatureResult;
use kafka_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use ottla_model::FeatureLevel;
use ottla_service::{Caller, Service, ServiceError, ServiceErrorKind as Kind};
use ottla_wire::apis::ApiKey;

use super::Handler;
use super::api_versions::FEATURES;
use crate::errors::KafkaError as _;
use crate::request::{self, ApiResponse, ErrorCodes};

pub(super) const HANDLER: Handler = Handler {
    key: ApiKey::UpdateFeatures,
    start: |request| request.respond(handle),
    refuse: request::refuse::<UpdateFeaturesResponse>,
};

/// From this version on features have no results of their own.
const ONE_ERROR: i16 = 2;

/// Answers a request.
async fn handle(
    service: &Service,
    caller: &Caller,
    version: i16,
    request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    let updates = request.feature_updates.iter();
    let levels: Vec<_> = updates.map(|one| (&*one.feature, one.max_version_level)).collect();
    if let Err(error) = service.update_features(caller, &levels, request.validate_only, check) {
        return ApiResponse::refusal(request, version, &error);
    }
    let response = UpdateFeaturesResponse::default().with_error_message(None);
    if version >= ONE_ERROR {
        return response;
    }
    let updated = |update: FeatureUpdateKey| {
        UpdatableFeatureResult::default().with_feature(update.feature).with_error_message(None)
    };
    response.with_results(request.feature_updates.into_iter().map(updated).collect())
}

impl ApiResponse for UpdateFeaturesResponse {
    type Request = UpdateFeaturesRequest;

    fn refusal(_request: Self::Request, _version: i16, error: &ServiceError) -> Self {
        Self::default().with_error_code(error.code()).with_error_message(error.text())
    }

    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        Some(&mut self.throttle_time_ms)
    }
}

impl ErrorCodes for UpdateFeaturesResponse {
    fn for_each_code(&self, count: &mut dyn FnMut(i16)) {
        count(self.error_code);
    }
}

fn check(feature: &str, level: i16, of_cluster: FeatureLevel) -> Result<(), ServiceError> {
    let reason = match FEATURES.iter().find(|known| known.name == feature) {
        Some(known) if level == known.level(of_cluster).unwrap_or(0) => return Ok(()),
        Some(known) => match known.comes_with(level).filter(|needed| *needed > of_cluster) {
            Some(needed) => format!(
                "It requires cluster feature level {needed}, but the cluster has {of_cluster}: \
                 run `ottla cluster upgrade finalize`, or restart the controllers with \
                 `controller.raise_feature_level_to = {needed}`."
            ),
            None => format!(
                "Its version is fixed at {} for cluster feature level {of_cluster}.",
                known.level(of_cluster).unwrap_or(0)
            ),
        },
        None => "This cluster does not support the feature.".to_owned(),
    };
    let message = format!(
        "The update failed for all features since the following feature had an error: Invalid \
         update version {level} for feature {feature}. {reason}"
    );
    Err(ServiceError::new(Kind::InvalidFeatureLevel, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refusal_of_a_higher_level_says_what_to_set() {
        let ask = |level| {
            check("metadata.version", level, FeatureLevel(4))
                .map_err(|error| error.message().to_owned())
        };
        assert_eq!(ask(21), Ok(()));
        let higher = ask(27).unwrap_err();
        assert!(higher.contains("`controller.raise_feature_level_to = 5`"), "{higher}");
        let lower = ask(9).unwrap_err();
        assert!(!lower.contains("raise_feature_level_to"), "{lower}");
    }
}
