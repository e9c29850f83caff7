//! The admin API for links. Its operations are those of [`Links`], which checks the user's right once more.
//!
//! A definition has the credentials of its source, so no input is repeated in an error or in the audit log.

use std::collections::BTreeMap;

use ottla_admin::api::AdminRight::{Alter, Describe};
use ottla_admin::api::ApiRight::Confidential;
use ottla_admin::api::{ApiCall, ApiError, ApiResult, NoFields, StatusCode};
use ottla_admin::api_operations;
use ottla_service::{Caller, FairSemaphore};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::reports::{
    CreateLinkOptions, CreatedLink, LinkPlan, LinkStatus, LinkSummary, SwitchReport, VerifyCursor,
    VerifyStep,
};
use crate::{LinkDefinition, LinkError, LinkErrorKind, LinkSecret, LinkSettings, Links};

api_operations! {
    /// The links, without a request to their sources. Needs DESCRIBE on the cluster.
    "GET /v1/links", WholeCluster, Confidential(Describe, "link") => self::list_links
        as LIST_LINKS: NoFields => LinkList;
    /// Creates a link once its source has answered. A repetition changes nothing. Needs ALTER on the cluster.
    "POST /v1/links", WholeCluster, Confidential(Alter("CreateLink"), "link") => self::create_link
        as CREATE_LINK: LinkCreation => CreatedLink;
    /// The work that a link would do. It changes nothing. Needs ALTER on the cluster.
    "POST /v1/link-plans", WholeCluster, Confidential(Alter("PlanLink"), "link") => self::plan_link
        as PLAN_LINK: LinkDefinition => LinkPlan;
    /// Whether a link exists with this definition. It changes nothing, and asks no source. Needs ALTER on the cluster.
    "POST /v1/link-comparisons", WholeCluster, Confidential(Alter("CompareLink"), "link") => self::compare_link
        as COMPARE_LINK: LinkDefinition => LinkComparison;
    /// A link with its topics and its present lag. Needs DESCRIBE on the cluster.
    "GET /v1/links/{name}", WholeCluster, Confidential(Describe, "link") => self::get_link
        as GET_LINK: NoFields => LinkStatus;
    /// Deletes a link. Its mirrors stay read-only. Needs ALTER on the cluster.
    "DELETE /v1/links/{name}", WholeCluster, Confidential(Alter("DeleteLink"), "link") => self::delete_link
        as DELETE_LINK: NoFields => LinkDeletion;
    /// Pauses a link. Needs ALTER on the cluster.
    "POST /v1/links/{name}/pause", WholeCluster, Confidential(Alter("PauseLink"), "link") => self::pause_link
        as PAUSE_LINK: NoFields => NoFields;
    /// Resumes a link. Needs ALTER on the cluster.
    "POST /v1/links/{name}/resume", WholeCluster, Confidential(Alter("ResumeLink"), "link") => self::resume_link
        as RESUME_LINK: NoFields => NoFields;
    /// One attempt to make mirrors writable without a loss. Repeat it while `waiting_for` is set. Needs ALTER on the cluster.
    "POST /v1/links/{name}/promote", WholeCluster, Confidential(Alter("PromoteLink"), "link") => self::promote_link
        as PROMOTE_LINK: SwitchedTopics => SwitchReport;
    /// Makes mirrors writable without a request to the source. Needs ALTER on the cluster.
    "POST /v1/links/{name}/failover", WholeCluster, Confidential(Alter("FailOverLink"), "link") => self::fail_over_link
        as FAIL_OVER_LINK: SwitchedTopics => SwitchReport;
    /// One step of the comparison of mirrors with their source. Repeat it while `next` is set. Needs ALTER on the cluster.
    "POST /v1/links/{name}/verify", WholeCluster, Confidential(Alter("VerifyLink"), "link") => self::verify_link
        as VERIFY_LINK: VerifiedTopics => VerifyStep;
}

/// The parts that the operations on one node share.
pub(crate) struct LinkApiState {
    pub secret: LinkSecret,
    /// The turns of the operations that ask a source.
    pub turns: FairSemaphore,
}

/// The links of a cluster.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct LinkList {
    /// All links, the oldest first.
    pub links: Vec<LinkSummary>,
}

/// A new link.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LinkCreation {
    /// The link's name.
    pub name: String,
    /// Its settings.
    pub settings: LinkSettings,
    /// The options of a Kafka client for the source, such as `security.protocol`. None may name a file.
    #[serde(default)]
    pub client: BTreeMap<String, String>,
    /// Whether it replaces a link of its name. The mirrors of that link continue.
    #[serde(default)]
    pub replace: bool,
    /// Whether the topics that the source took from this cluster become its mirrors.
    #[serde(default)]
    pub reverse: bool,
}

/// The result of a comparison.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct LinkComparison {
    /// Whether a link exists with this name, these settings and these client options.
    pub is_equal: bool,
}

/// The result of a deletion.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct LinkDeletion {
    /// The mirrors of the link. They stay read-only until a failover, or a new link of that name.
    pub read_only_topics: Vec<String>,
}

/// The mirrors that become writable.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SwitchedTopics {
    /// Topics by their names here. None: all of the link.
    pub topics: Vec<String>,
}

/// The mirrors that are compared with their source.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct VerifiedTopics {
    /// Topics by their names here. None: all of the link.
    pub topics: Vec<String>,
    /// The `next` of the step before. Not set: the first step.
    pub cursor: Option<VerifyCursor>,
}

async fn list_links(call: &ApiCall, _: NoFields) -> ApiResult<LinkList> {
    let (links, caller) = links_of(call)?;
    Ok(LinkList { links: links.list(&caller).await? })
}

async fn create_link(call: &ApiCall, creation: LinkCreation) -> ApiResult<CreatedLink> {
    let LinkCreation { name, settings, client, replace, reverse } = creation;
    let definition = LinkDefinition { name, settings, client };
    let options = CreateLinkOptions { replace, reverse };
    let (links, caller) = links_of(call)?;
    in_turn(call, Box::pin(links.create(&caller, &definition, options))).await
}

async fn plan_link(call: &ApiCall, definition: LinkDefinition) -> ApiResult<LinkPlan> {
    let (links, caller) = links_of(call)?;
    in_turn(call, Box::pin(links.plan(&caller, &definition))).await
}

async fn compare_link(call: &ApiCall, definition: LinkDefinition) -> ApiResult<LinkComparison> {
    call.mark_as_dry_run();
    let (links, caller) = links_of(call)?;
    Ok(LinkComparison { is_equal: links.exists(&caller, &definition).await? })
}

async fn get_link(call: &ApiCall, _: NoFields) -> ApiResult<LinkStatus> {
    let (links, caller) = links_of(call)?;
    in_turn(call, Box::pin(links.status(&caller, call.name()))).await
}

async fn delete_link(call: &ApiCall, _: NoFields) -> ApiResult<LinkDeletion> {
    let (links, caller) = links_of(call)?;
    Ok(LinkDeletion { read_only_topics: links.delete(&caller, call.name()).await? })
}

async fn pause_link(call: &ApiCall, _: NoFields) -> ApiResult<NoFields> {
    let (links, caller) = links_of(call)?;
    links.set_paused(&caller, call.name(), true).await?;
    Ok(NoFields {})
}

async fn resume_link(call: &ApiCall, _: NoFields) -> ApiResult<NoFields> {
    let (links, caller) = links_of(call)?;
    links.set_paused(&caller, call.name(), false).await?;
    Ok(NoFields {})
}

async fn promote_link(call: &ApiCall, body: SwitchedTopics) -> ApiResult<SwitchReport> {
    let (links, caller) = links_of(call)?;
    in_turn(call, Box::pin(links.promote(&caller, call.name(), &body.topics))).await
}

/// It needs no turn, because requests to a lost source may hold all of them.
async fn fail_over_link(call: &ApiCall, body: SwitchedTopics) -> ApiResult<SwitchReport> {
    let (links, caller) = links_of(call)?;
    Ok(Box::pin(links.fail_over(&caller, call.name(), &body.topics)).await?)
}

async fn verify_link(call: &ApiCall, body: VerifiedTopics) -> ApiResult<VerifyStep> {
    let (links, caller) = links_of(call)?;
    in_turn(call, Box::pin(links.verify(&caller, call.name(), &body.topics, body.cursor))).await
}

fn links_of(call: &ApiCall) -> ApiResult<(Links, Caller)> {
    let (service, caller) = call.caller()?;
    let secret = call.state::<LinkApiState>().secret.clone();
    Ok((Links::new((*service).clone(), secret), caller))
}

/// Runs an operation that asks the source.
async fn in_turn<T>(
    call: &ApiCall,
    operation: impl Future<Output = Result<T, LinkError>>,
) -> ApiResult<T> {
    let _turn = call.state::<LinkApiState>().turns.acquire(call.key()).await;
    Ok(operation.await?)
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
