//! The operations of the core. Each feature has a table of its own.

use ottla_client::cuts::{CutCreation, CutList, CutPage};
use ottla_monitor::health::Diagnosis;
use ottla_monitor::inspection::NodeDiagnostics;
use ottla_monitor::observer::{HistoryPoint, JobFigures, StorageFigures};

use super::ApiRight::{
    Administer, ByAcl, Change, Cluster, Login, Open, Operate, Records, Session, User, Write,
};
use super::list::{ApiList, ListQuery};
use super::operation::{NoFields, OPEN_SESSION};
use super::{
    aliases, cluster, cuts, dependents, events, groups, jobs, login, namespaces, openapi, produce,
    records, reset, schema_changes, schemas, security, security_changes, topic_changes, topics,
};
use crate::admin::gate::AdminRight::{Alter, Describe};
use crate::api_operations;

api_operations! {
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
    "GET /v1/findings", WholeCluster, Cluster(Describe) => cluster::get_findings
        as GET_FINDINGS: cluster::FindingsQuery => Diagnosis;
    /// All nodes, with their zones and their part in the quorum. Needs DESCRIBE on the cluster.
    "GET /v1/nodes", WholeCluster, Cluster(Describe) => cluster::list_nodes
        as LIST_NODES: NoFields => cluster::NodeList;
    /// Throughput, latency and cost under the current leader. Needs DESCRIBE on the cluster.
    "GET /v1/history", WholeCluster, Cluster(Describe) => cluster::get_history
        as GET_HISTORY: NoFields => ApiList<HistoryPoint>;
    /// Objects by level, the backlog of merges, and the cost. Needs DESCRIBE on the cluster.
    "GET /v1/storage", WholeCluster, Cluster(Describe) => cluster::get_storage
        as GET_STORAGE: NoFields => StorageFigures;
    /// The connected clients of all brokers, the busiest first. Needs DESCRIBE on the cluster.
    "GET /v1/clients", WholeCluster, Cluster(Describe) => cluster::list_clients
        as LIST_CLIENTS: ListQuery => cluster::ClientList;
    /// A node's settings, metrics and latest log lines. Needs ALTER on the cluster.
    "GET /v1/diagnostics", WholeCluster, Cluster(Alter("ReadDiagnostics")) => cluster::get_diagnostics
        as GET_DIAGNOSTICS: cluster::DiagnosticsQuery => NodeDiagnostics;
    /// Overrides the log filter of nodes for some time. Needs ALTER on the cluster.
    "PUT /v1/log-filter", WholeCluster, Cluster(Alter("AlterLogFilter")) => cluster::set_log_filter
        as SET_LOG_FILTER: cluster::LogFilterChange => cluster::LogFilterOutcome;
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
    /// The links, tables, pipelines, aliases and holds that use a topic. Needs DESCRIBE on it.
    "GET /v1/topic-dependents", Namespace, ByAcl => dependents::get_topic_dependents
        as GET_TOPIC_DEPENDENTS: dependents::DependentsQuery => dependents::DependentList;
    /// Creates a topic. Needs CREATE on it, or on the cluster.
    "POST /v1/topic", Namespace, Change => topic_changes::create_topic;
    /// Changes configs of a topic, which needs ALTER_CONFIGS on it, and adds partitions, which needs ALTER.
    "PUT /v1/topic", Namespace, Change => topic_changes::alter_topic;
    /// Deletes a topic with its records. Needs DELETE on it.
    "DELETE /v1/topic", Namespace, Change => topic_changes::delete_topic;
    /// Stores one record. Needs WRITE on its topic, and DESCRIBE on the subjects of its schemas.
    "POST /v1/records", Namespace, Write => produce::produce_record;
    /// Committed records of a topic. Needs READ on it.
    "GET /v1/records", Namespace, Records => records::read_records;
    /// The subjects that the user may describe, each with its latest version.
    "GET /v1/subjects", Namespace, ByAcl => schemas::list_subjects;
    /// The versions and settings of a subject. Needs DESCRIBE on it.
    "GET /v1/subject", Namespace, ByAcl => schemas::get_subject;
    /// The schema of a version. Needs DESCRIBE on its subject.
    "GET /v1/schema", Namespace, ByAcl => schemas::get_schema;
    /// Adds a schema as the next version of a subject, unless a version has it. Needs WRITE on the subject.
    "POST /v1/schema", Namespace, Change => schema_changes::register_schema;
    /// Deletes one version. Needs DELETE on its subject.
    "DELETE /v1/schema", Namespace, Change => schema_changes::delete_schema;
    /// Deletes all versions of a subject. Needs DELETE on it.
    "DELETE /v1/subject", Namespace, Change => schema_changes::delete_subject;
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
    /// The background jobs that the user may describe. With DESCRIBE on the cluster, also those of other namespaces.
    "GET /v1/jobs", Namespace, ByAcl => jobs::list_jobs
        as LIST_JOBS: ListQuery => ApiList<JobFigures>;
    /// Ends the findings about the records that a job has lost or rejected so far. Needs ALTER on the cluster.
    "POST /v1/job-acknowledgement", Namespace, Operate("AcknowledgeJob") => jobs::acknowledge_job
        as ACKNOWLEDGE_JOB: jobs::NamedJob => jobs::AcknowledgedRecords;
    /// The cuts, the oldest first. Needs DESCRIBE on the cluster.
    "GET /v1/cuts", WholeCluster, ByAcl => cuts::list_cuts
        as LIST_CUTS: NoFields => CutList;
    /// A cut with the topics that the user may describe. Repeat it while `next` is set.
    "GET /v1/cut", WholeCluster, ByAcl => cuts::get_cut
        as GET_CUT: cuts::CutQuery => CutPage;
    /// Names the records that are committed now, and returns once the archive has the cut. Needs ALTER on the cluster.
    "POST /v1/cut", WholeCluster, Cluster(Alter("CreateCut")) => cuts::create_cut
        as CREATE_CUT: cuts::CutRequest => CutCreation;
    /// Deletes a cut, and ends its hold. Needs ALTER on the cluster.
    "DELETE /v1/cut", WholeCluster, Cluster(Alter("DeleteCut")) => cuts::delete_cut
        as DELETE_CUT: cuts::CutName => NoFields;
    /// The users with a password. Needs DESCRIBE on the cluster.
    "GET /v1/users", Namespace, ByAcl => security::list_users;
    /// Creates a user with a password for both SCRAM mechanisms. Needs ALTER on the cluster.
    "POST /v1/user", Namespace, Change => security_changes::create_user;
    /// Replaces the password of a user. Needs ALTER on the cluster.
    "PUT /v1/user", Namespace, Change => security_changes::alter_user;
    /// Deletes the password of a user. Its ACLs and quotas stay. Needs ALTER on the cluster.
    "DELETE /v1/user", Namespace, Change => security_changes::delete_user;
    /// Ends the connections, sessions, delegation tokens and background work of a user. Needs ALTER on the cluster.
    "POST /v1/revocation", Namespace, Cluster(Alter("RevokeUser")) => security::revoke_user
        as REVOKE_USER: security::Revocation => security::RevocationOutcome;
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
}
