//! Links. Their operations are those of [`Links`], which checks the user's right once more.
//!
//! A definition has the credentials of its source, so no input is repeated in an error or in the audit log.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use ottla_links::reports::{
    CreateLinkOptions, CreatedLink, LinkPlan, LinkStatus, LinkSummary, SwitchReport, VerifyCursor,
    VerifyStep,
};
use ottla_links::{LinkDefinition, LinkError, LinkErrorKind, LinkSettings, Links};
use ottla_service::Caller;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::operation::NoFields;
use super::{ApiCall, ApiError, ApiResult, NO_BROKER};

#[derive(Serialize, JsonSchema)]
pub(super) struct LinkList {
    /// All links, the oldest first.
    links: Vec<LinkSummary>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct LinkCreation {
    /// The link's name.
    name: String,
    /// Its settings.
    settings: LinkSettings,
    /// The options of a Kafka client for the source, such as `security.protocol`. None may name a file.
    #[serde(default)]
    client: BTreeMap<String, String>,
    /// Whether it replaces a link of its name. The mirrors of that link continue.
    #[serde(default)]
    replace: bool,
    /// Whether the topics that the source took from this cluster become its mirrors.
    #[serde(default)]
    reverse: bool,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct LinkComparison {
    /// Whether a link exists with this name, these settings and these client options.
    is_equal: bool,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct LinkDeletion {
    /// The mirrors of the link. They stay read-only until a failover, or a new link of that name.
    read_only_topics: Vec<String>,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct SwitchedTopics {
    /// Topics by their names here. None: all of the link.
    topics: Vec<String>,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct VerifiedTopics {
    /// Topics by their names here. None: all of the link.
    topics: Vec<String>,
    /// The `next` of the step before. Not set: the first step.
    cursor: Option<VerifyCursor>,
}

pub(super) async fn list_links(call: &ApiCall, _: NoFields) -> ApiResult<LinkList> {
    let (links, caller) = call.links()?;
    Ok(LinkList { links: links.list(&caller).await? })
}

pub(super) async fn create_link(call: &ApiCall, creation: LinkCreation) -> ApiResult<CreatedLink> {
    let LinkCreation { name, settings, client, replace, reverse } = creation;
    let definition = LinkDefinition { name, settings, client };
    let options = CreateLinkOptions { replace, reverse };
    let (links, caller) = call.links()?;
    call.in_link_turn(Box::pin(links.create(&caller, &definition, options))).await
}

pub(super) async fn plan_link(call: &ApiCall, definition: LinkDefinition) -> ApiResult<LinkPlan> {
    let (links, caller) = call.links()?;
    call.in_link_turn(Box::pin(links.plan(&caller, &definition))).await
}

pub(super) async fn compare_link(
    call: &ApiCall,
    definition: LinkDefinition,
) -> ApiResult<LinkComparison> {
    let (links, caller) = call.links()?;
    Ok(LinkComparison { is_equal: links.exists(&caller, &definition).await? })
}

pub(super) async fn get_link(call: &ApiCall, _: NoFields) -> ApiResult<LinkStatus> {
    let (links, caller) = call.links()?;
    call.in_link_turn(Box::pin(links.status(&caller, &call.name))).await
}

pub(super) async fn delete_link(call: &ApiCall, _: NoFields) -> ApiResult<LinkDeletion> {
    let (links, caller) = call.links()?;
    Ok(LinkDeletion { read_only_topics: links.delete(&caller, &call.name).await? })
}

pub(super) async fn pause_link(call: &ApiCall, _: NoFields) -> ApiResult<NoFields> {
    let (links, caller) = call.links()?;
    links.set_paused(&caller, &call.name, true).await?;
    Ok(NoFields {})
}

pub(super) async fn resume_link(call: &ApiCall, _: NoFields) -> ApiResult<NoFields> {
    let (links, caller) = call.links()?;
    links.set_paused(&caller, &call.name, false).await?;
    Ok(NoFields {})
}

pub(super) async fn promote_link(call: &ApiCall, body: SwitchedTopics) -> ApiResult<SwitchReport> {
    let (links, caller) = call.links()?;
    call.in_link_turn(Box::pin(links.promote(&caller, &call.name, &body.topics))).await
}

/// It needs no turn, because requests to a lost source may hold all of them.
pub(super) async fn fail_over_link(
    call: &ApiCall,
    body: SwitchedTopics,
) -> ApiResult<SwitchReport> {
    let (links, caller) = call.links()?;
    Ok(Box::pin(links.fail_over(&caller, &call.name, &body.topics)).await?)
}

pub(super) async fn verify_link(call: &ApiCall, body: VerifiedTopics) -> ApiResult<VerifyStep> {
    let (links, caller) = call.links()?;
    call.in_link_turn(Box::pin(links.verify(&caller, &call.name, &body.topics, body.cursor))).await
}

impl ApiCall {
    fn links(&self) -> ApiResult<(Links, Caller)> {
        let (service, caller) = self.caller()?;
        let secret = self.shared.sources.link_secret.get().ok_or_else(|| NO_BROKER.to_owned())?;
        Ok((Links::new((*service).clone(), secret.clone()), caller))
    }

    /// Runs an operation that asks the source.
    async fn in_link_turn<T>(
        &self,
        operation: impl Future<Output = Result<T, LinkError>>,
    ) -> ApiResult<T> {
        let _turn = self.shared.turns.links.acquire(self.key()).await;
        Ok(operation.await?)
    }
}

impl From<LinkError> for ApiError {
    fn from(error: LinkError) -> Self {
        let status = match error.kind {
            LinkErrorKind::Invalid => StatusCode::BAD_REQUEST,
            LinkErrorKind::NotFound => StatusCode::NOT_FOUND,
            LinkErrorKind::Exists => StatusCode::CONFLICT,
            LinkErrorKind::Source => StatusCode::SERVICE_UNAVAILABLE,
            LinkErrorKind::Service(kind) => Self::from(kind).status,
        };
        Self::new(status, error.message)
    }
}
