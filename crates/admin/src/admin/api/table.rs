//! The table of all operations.

use futures_util::future::BoxFuture;
use ottla_http_server::SchemaMaker;
use schemars::{JsonSchema, SchemaGenerator};
use serde::de::{DeserializeOwned, Deserializer, Error as _};
use serde::{Deserialize, Serialize};
use serde_json::{Number, Value};

use self::ApiRight::{
    Administer, ByAcl, Change, Cluster, Link, Login, Open, Operate, Records, Session, User, Write,
};
use self::OperationScope::{Namespace, Neutral, WholeCluster};
use super::{
    ApiCall, ApiError, ApiResult, aliases, cluster, cuts, events, groups, links, login, namespaces,
    openapi, pipelines, produce, records, reset, schemas, security, security_changes, sources,
    tables, topic_changes, topics,
};
use crate::admin::gate::AdminRight::{self, Alter, Describe};

/// The part of a cluster that an operation shows or changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperationScope {
    /// None: it is the same for everybody.
    Neutral,
    /// The namespace of the user, or the one that an operator names in a header. The operation reaches data only
    /// through the service layer, or by a name that it has from there.
    Namespace,
    /// The cluster itself. A namespace's user is refused.
    WholeCluster,
}

/// The right that an operation needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ApiRight {
    /// No credential.
    Open,
    /// The same, for a login. It has an entry in the audit log once its user is known.
    Login,
    /// Any user.
    User,
    /// The same, for a change of the user's session, with the name of its action in the audit log.
    Session(&'static str),
    /// A right on the cluster. In a namespace, the service layer checks it on that namespace's cluster resource.
    Cluster(AdminRight),
    /// The same, for an operation on links. It has more time, and its input is in no audit entry.
    Link(AdminRight),
    /// The service layer checks each resource.
    ByAcl,
    /// The same, for a read of records.
    Records,
    /// The same, for a change, which the service layer also audits.
    Change,
    /// The same, for a change that commands need also on a node without a console.
    Administer,
    /// The same, for a change of several steps. It has more time, and an entry in the audit log with this action.
    Operate(&'static str),
    /// The service layer checks a write of records.
    Write,
}

/// The part of a path that stands for a name.
const NAME: &str = "{name}";

/// The action of a login at the console in the audit log.
pub(super) const OPEN_SESSION: &str = "OpenSession";

impl ApiRight {
    /// Whether an operation with this right has an entry in the audit log.
    pub const fn is_audited(self) -> bool {
        matches!(
            self,
            Login
                | Session(_)
                | Cluster(Alter(_) | AdminRight::SuperUser(_))
                | Link(Alter(_))
                | Administer
                | Operate(_)
                | Change
                | Write
        )
    }
}

type PendingJson<'a> = BoxFuture<'a, ApiResult<Vec<u8>>>;

pub(super) struct ApiOperation {
    /// Method and path.
    pub line: &'static str,
    pub id: &'static str,
    pub description: &'static str,
    pub scope: OperationScope,
    pub right: ApiRight,
    /// Decodes the query or the body, and encodes the result.
    pub run: for<'a> fn(&'a ApiCall, &'a [u8]) -> PendingJson<'a>,
    /// The schemas of the input and of the output.
    pub schemas: fn() -> [SchemaMaker; 2],
}

/// No input, or no output.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NoFields {}

macro_rules! operations {
    ($($(#[doc = $doc:literal])+ $line:literal, $scope:ident, $right:expr => $module:ident::$handler:ident;)+) => {
        pub(super) static OPERATIONS: &[ApiOperation] = &[$(ApiOperation {
            line: $line,
            id: stringify!($handler),
            description: concat!($($doc),+),
            scope: $scope,
            right: $right,
            run: |call, input| {
                Box::pin(async move { encode(&$module::$handler(call, decode(call, input)?).await?) })
            },
            schemas: || schemas_of($module::$handler),
        },)+];
        $(const _: () = assert!(
            $right.is_audited() || matches!($line.as_bytes(), [b'G', b'E', b'T', ..]),
            "{}",
            concat!($line, " changes something, and needs a right with an entry in the audit log"),
        );)+
    };
}

operations! {
    /// This description.
    "GET /v1/openapi.json", Neutral, Open => openapi::get_openapi;
    /// The ways to log in at this node.
    "GET /v1/login", Neutral, Open => login::get_login;
    /// Exchanges a password or an issuer's token for a session of this node.
    "POST /v1/session", Neutral, Session(OPEN_SESSION) => login::open_session;
    /// The user of this request, and its namespace.
    "GET /v1/session", Namespace, User => login::get_session;
    /// Ends the session of this request.
    "DELETE /v1/session", Neutral, Session("CloseSession") => login::close_session;
    /// The URL at which a login by OpenID Connect begins.
    "GET /v1/oidc", Neutral, Open => login::begin_oidc;
    /// Exchanges the code of such a login for a session of this node.
    "POST /v1/oidc", Neutral, Login => login::finish_oidc;
    /// The ranked findings of `ottla doctor`. Needs DESCRIBE on the cluster.
    "GET /v1/findings", WholeCluster, Cluster(Describe) => cluster::get_findings;
    /// All nodes, with their zones and their part in the quorum. Needs DESCRIBE on the cluster.
    "GET /v1/nodes", WholeCluster, Cluster(Describe) => cluster::list_nodes;
    /// Throughput, latency and cost under the current leader. Needs DESCRIBE on the cluster.
    "GET /v1/history", WholeCluster, Cluster(Describe) => cluster::get_history;
    /// Objects by level, the backlog of merges, and the cost. Needs DESCRIBE on the cluster.
    "GET /v1/storage", WholeCluster, Cluster(Describe) => cluster::get_storage;
    /// The connected clients of all brokers, the busiest first. Needs DESCRIBE on the cluster.
    "GET /v1/clients", WholeCluster, Cluster(Describe) => cluster::list_clients;
    /// A node's settings, metrics and latest log lines. Needs ALTER on the cluster.
    "GET /v1/diagnostics", WholeCluster, Cluster(Alter("ReadDiagnostics")) => cluster::get_diagnostics;
    /// Overrides the log filter of nodes for some time. Needs ALTER on the cluster.
    "PUT /v1/log-filter", WholeCluster, Cluster(Alter("AlterLogFilter")) => cluster::set_log_filter;
    /// The configs of this node's broker. Needs DESCRIBE_CONFIGS on the cluster.
    "GET /v1/broker-configs", WholeCluster, ByAcl => topics::get_broker_configs;
    /// Whether the cluster writes its changes to `__ottla_events`. Needs DESCRIBE_CONFIGS on the cluster.
    "GET /v1/events", WholeCluster, ByAcl => events::get_events;
    /// Turns those events on or off, for all namespaces. Needs ALTER_CONFIGS on the cluster.
    "PUT /v1/events", WholeCluster, Administer => events::switch_events;
    /// The namespaces; for a user of one, only its own. Needs DESCRIBE on the cluster.
    "GET /v1/namespaces", Namespace, ByAcl => namespaces::list_namespaces;
    /// A namespace with its contents, and the use of its limits. Needs DESCRIBE on the cluster.
    "GET /v1/namespace", Namespace, ByAcl => namespaces::get_namespace;
    /// The limits that a namespace can have.
    "GET /v1/namespace-limits", Neutral, User => namespaces::list_namespace_limits;
    /// Creates a namespace. Needs ALTER on the cluster.
    "POST /v1/namespace", WholeCluster, Administer => namespaces::create_namespace;
    /// Sets or removes limits of a namespace. Needs ALTER on the cluster.
    "PUT /v1/namespace", WholeCluster, Administer => namespaces::alter_namespace;
    /// Deletes a namespace with all that is in it. Needs ALTER on the cluster.
    "DELETE /v1/namespace", WholeCluster, Administer => namespaces::delete_namespace;
    /// The aliases that the user may describe.
    "GET /v1/aliases", Namespace, ByAcl => aliases::list_aliases;
    /// Gives a topic a second name. A repetition changes nothing. Needs ALTER on the cluster.
    "POST /v1/alias", Namespace, Administer => aliases::create_alias;
    /// Deletes an alias. Its topic stays. Needs DELETE on the alias, or ALTER on the cluster.
    "DELETE /v1/alias", Namespace, Administer => aliases::delete_alias;
    /// The topics that the user may describe.
    "GET /v1/topics", Namespace, ByAcl => topics::list_topics;
    /// A topic with its partitions. Needs DESCRIBE on it, and DESCRIBE_CONFIGS for its configs.
    "GET /v1/topic", Namespace, ByAcl => topics::get_topic;
    /// Creates a topic. Needs CREATE on it, or on the cluster.
    "POST /v1/topic", Namespace, Change => topic_changes::create_topic;
    /// Changes configs of a topic, which needs ALTER_CONFIGS on it, and adds partitions, which needs ALTER.
    "PUT /v1/topic", Namespace, Change => topic_changes::alter_topic;
    /// Deletes a topic with its records. Needs DELETE on it.
    "DELETE /v1/topic", Namespace, Change => topic_changes::delete_topic;
    /// Stores one record. Needs WRITE on its topic.
    "POST /v1/records", Namespace, Write => produce::produce_record;
    /// Committed records of a topic. Needs READ on it.
    "GET /v1/records", Namespace, Records => records::read_records;
    /// The subjects that the user may describe, each with its latest version.
    "GET /v1/subjects", Namespace, ByAcl => schemas::list_subjects;
    /// The versions and settings of a subject. Needs DESCRIBE on it.
    "GET /v1/subject", Namespace, ByAcl => schemas::get_subject;
    /// The schema of a version. Needs DESCRIBE on its subject.
    "GET /v1/schema", Namespace, ByAcl => schemas::get_schema;
    /// The groups that the user may describe, the stalled ones first and then by lag.
    "GET /v1/groups", Namespace, ByAcl => groups::list_groups;
    /// A group with its members and offsets. Needs DESCRIBE on it.
    "GET /v1/group", Namespace, ByAcl => groups::get_group;
    /// Deletes a group without members, and its offsets. Needs DELETE on it.
    "DELETE /v1/group", Namespace, Change => groups::delete_group;
    /// The offsets that a reset would commit. It changes nothing. Needs DESCRIBE on the group.
    "GET /v1/offset-reset", Namespace, ByAcl => reset::preview_reset;
    /// Commits offsets of a group without members. Needs READ on the group and on the topics.
    "POST /v1/offset-reset", Namespace, Change => reset::apply_reset;
    /// The cuts, the oldest first. Needs DESCRIBE on the cluster.
    "GET /v1/cuts", WholeCluster, ByAcl => cuts::list_cuts;
    /// A cut with the topics that the user may describe. Repeat it while `next` is set.
    "GET /v1/cut", WholeCluster, ByAcl => cuts::get_cut;
    /// Names the records that are committed now, and returns once the archive has the cut. Needs ALTER on the cluster.
    "POST /v1/cut", WholeCluster, Cluster(Alter("CreateCut")) => cuts::create_cut;
    /// Deletes a cut, and ends its hold. Needs ALTER on the cluster.
    "DELETE /v1/cut", WholeCluster, Cluster(Alter("DeleteCut")) => cuts::delete_cut;
    /// The users with a password. Needs DESCRIBE on the cluster.
    "GET /v1/users", Namespace, ByAcl => security::list_users;
    /// Creates a user with a password for both SCRAM mechanisms. Needs ALTER on the cluster.
    "POST /v1/user", Namespace, Change => security_changes::create_user;
    /// Replaces the password of a user. Needs ALTER on the cluster.
    "PUT /v1/user", Namespace, Change => security_changes::alter_user;
    /// Deletes the password of a user. Its ACLs and quotas stay. Needs ALTER on the cluster.
    "DELETE /v1/user", Namespace, Change => security_changes::delete_user;
    /// Ends the connections, sessions, delegation tokens and background work of a user. Needs ALTER on the cluster.
    "POST /v1/revocation", Namespace, Cluster(Alter("RevokeUser")) => security::revoke_user;
    /// The ACLs. Needs DESCRIBE on the cluster.
    "GET /v1/acls", Namespace, ByAcl => security::list_acls;
    /// Creates an ACL. Needs ALTER on the cluster.
    "POST /v1/acl", Namespace, Change => security_changes::create_acl;
    /// Deletes exactly one ACL. Needs ALTER on the cluster.
    "DELETE /v1/acl", Namespace, Change => security_changes::delete_acl;
    /// Sets or removes one quota. Needs ALTER_CONFIGS on the cluster.
    "PUT /v1/quota", Namespace, Change => security_changes::alter_quota;
    /// The quotas. Needs DESCRIBE_CONFIGS on the cluster.
    "GET /v1/quotas", Namespace, ByAcl => security::list_quotas;
    /// The open transactions that the user may describe, the oldest first.
    "GET /v1/transactions", Namespace, ByAcl => security::list_transactions;
    /// The Iceberg tables whose topics the user may describe.
    "GET /v1/tables", Namespace, ByAcl => tables::list_tables;
    /// One table. Needs DESCRIBE on its topic.
    "GET /v1/table", Namespace, ByAcl => tables::get_table;
    /// Drops a table with its files, and ends its topic's table mode. Needs DELETE and ALTER_CONFIGS on the topic.
    "DELETE /v1/table", Namespace, Change => tables::drop_table;
    /// The pipelines whose transactional ids the user may describe.
    "GET /v1/pipelines", Namespace, ByAcl => pipelines::list_pipelines;
    /// A pipeline with its counts. Needs DESCRIBE on its transactional id, `pipeline.NAME.engine`.
    "GET /v1/pipeline", Namespace, ByAcl => pipelines::get_pipeline;
    /// Creates a pipeline, or gives it a new version. The user becomes its owner, and needs the rights of its engine.
    "PUT /v1/pipeline", Namespace, Operate("ApplyPipeline") => pipelines::apply_pipeline;
    /// Deletes a pipeline with its instances. Its outputs stay. Needs WRITE on its transactional id, and DELETE on its topics.
    "DELETE /v1/pipeline", Namespace, Operate("DeletePipeline") => pipelines::delete_pipeline;
    /// Pauses a pipeline. Needs WRITE on its transactional id.
    "POST /v1/pipeline-pause", Namespace, Operate("PausePipeline") => pipelines::pause_pipeline;
    /// Resumes a pipeline. Needs WRITE on its transactional id.
    "POST /v1/pipeline-resume", Namespace, Operate("ResumePipeline") => pipelines::resume_pipeline;
    /// Running, then failed, then completed instances. Repeat it while `next` is set. Needs READ on the pipeline's state and history topics.
    "GET /v1/pipeline-instances", Namespace, ByAcl => pipelines::list_instances;
    /// An instance with its history. Needs READ on the pipeline's state and history topics.
    "GET /v1/pipeline-instance", Namespace, ByAcl => pipelines::get_instance;
    /// Runs failed instances again. Repeat it while `next` is set. Needs WRITE on the pipeline's transactional id, and READ and WRITE on its state topic.
    "POST /v1/pipeline-retry", Namespace, Operate("RetryInstances") => pipelines::retry_instances;
    /// Forgets failed instances. Repeat it while `next` is set. Needs the rights of a retry.
    "POST /v1/pipeline-discard", Namespace, Operate("DiscardInstances") => pipelines::discard_instances;
    /// The sources of ordered appends and the endpoints of steps that the user may describe. Repeat it while `next` is set.
    "GET /v1/sources", Namespace, ByAcl => sources::list_sources;
    /// One of them. Needs DESCRIBE on the transactional id of its name.
    "GET /v1/source", Namespace, ByAcl => sources::get_source;
    /// Forgets its position or its steps, and ends its holds. Needs WRITE on that id, or ALTER on the cluster.
    "DELETE /v1/source", Namespace, Administer => sources::delete_source;
    /// The links, without a request to their sources. Needs DESCRIBE on the cluster.
    "GET /v1/links", WholeCluster, Link(Describe) => links::list_links;
    /// Creates a link once its source has answered. A repetition changes nothing. Needs ALTER on the cluster.
    "POST /v1/links", WholeCluster, Link(Alter("CreateLink")) => links::create_link;
    /// The work that a link would do. It changes nothing. Needs ALTER on the cluster.
    "POST /v1/link-plans", WholeCluster, Link(Alter("PlanLink")) => links::plan_link;
    /// Whether a link exists with this definition. It changes nothing, and asks no source. Needs ALTER on the cluster.
    "POST /v1/link-comparisons", WholeCluster, Link(Alter("CompareLink")) => links::compare_link;
    /// A link with its topics and its present lag. Needs DESCRIBE on the cluster.
    "GET /v1/links/{name}", WholeCluster, Link(Describe) => links::get_link;
    /// Deletes a link. Its mirrors stay read-only. Needs ALTER on the cluster.
    "DELETE /v1/links/{name}", WholeCluster, Link(Alter("DeleteLink")) => links::delete_link;
    /// Pauses a link. Needs ALTER on the cluster.
    "POST /v1/links/{name}/pause", WholeCluster, Link(Alter("PauseLink")) => links::pause_link;
    /// Resumes a link. Needs ALTER on the cluster.
    "POST /v1/links/{name}/resume", WholeCluster, Link(Alter("ResumeLink")) => links::resume_link;
    /// One attempt to make mirrors writable without a loss. Repeat it while `waiting_for` is set. Needs ALTER on the cluster.
    "POST /v1/links/{name}/promote", WholeCluster, Link(Alter("PromoteLink")) => links::promote_link;
    /// Makes mirrors writable without a request to the source. Needs ALTER on the cluster.
    "POST /v1/links/{name}/failover", WholeCluster, Link(Alter("FailOverLink")) => links::fail_over_link;
    /// One step of the comparison of mirrors with their source. Repeat it while `next` is set. Needs ALTER on the cluster.
    "POST /v1/links/{name}/verify", WholeCluster, Link(Alter("VerifyLink")) => links::verify_link;
}

impl ApiOperation {
    pub fn method(&self) -> &'static str {
        self.line.split_once(' ').unwrap_or_default().0
    }

    pub fn path(&self) -> &'static str {
        self.line.split_once(' ').unwrap_or_default().1
    }

    /// Whether the path has a name. Such an operation needs no body.
    pub fn has_name(&self) -> bool {
        self.line.contains(NAME)
    }

    /// The name in a request's path, which is empty for an operation without one. `None`: another path.
    pub fn name_in<'a>(&self, path: &'a str) -> Option<&'a str> {
        let Some((before, after)) = self.path().split_once(NAME) else {
            return (self.path() == path).then_some("");
        };
        let name = path.strip_prefix(before)?.strip_suffix(after)?;
        (!name.is_empty() && !name.contains('/')).then_some(name)
    }

    pub fn has_body(&self) -> bool {
        matches!(self.method(), "POST" | "PUT")
    }
}

fn decode<I: DeserializeOwned>(call: &ApiCall, input: &[u8]) -> ApiResult<I> {
    if !call.operation.has_body() {
        return serde_urlencoded::from_bytes(input)
            .map_err(|error| ApiError::invalid(format!("invalid query: {error}")));
    }
    let input = if input.is_empty() && call.operation.has_name() { b"{}" } else { input };
    // serde also reads a struct from an array.
    if !input.trim_ascii_start().starts_with(b"{") {
        return Err(ApiError::invalid("invalid body: expected a JSON object"));
    }
    serde_json::from_slice(input).map_err(|error| {
        let reason = match call.operation.right {
            Link(_) => links::without_value(&error),
            _ => error.to_string(),
        };
        ApiError::invalid(format!("invalid body: {reason}"))
    })
}

/// Reads an integer of a body, or its `Option`. `5.0` is an integer in JSON Schema, and not in serde.
pub(super) fn integer<'a, D: Deserializer<'a>, T: DeserializeOwned>(
    input: D,
) -> Result<T, D::Error> {
    /// Larger floats may have been rounded.
    const EXACT_MAX: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;
    let value = Value::from(Option::<Number>::deserialize(input)?);
    let whole = value.as_f64().filter(|number| number.fract() == 0.0 && number.abs() < EXACT_MAX);
    T::deserialize(whole.map_or(value, |whole| (whole as i64).into())).map_err(D::Error::custom)
}

fn encode(output: &impl Serialize) -> ApiResult<Vec<u8>> {
    Ok(serde_json::to_vec(output).expect("every key of an output is a string"))
}

fn schemas_of<I: JsonSchema, O: JsonSchema>(
    _handler: impl AsyncFn(&ApiCall, I) -> ApiResult<O>,
) -> [SchemaMaker; 2] {
    [I::json_schema, SchemaGenerator::subschema_for::<O>]
}
