//! The handlers: one file per Kafka API. Each opens with the versions served, the handler's
//! behaviour, and the changes of each version.
//!
//! A file registers its handler as `HANDLER`, and its line in [`HANDLERS`] puts it into service.
//! The [table of APIs](ottla_wire::apis) has the versions, the kind and the shape of the request.
//!
//! A handler translates between Kafka's messages and an operation of [`ottla_service`], which has the rules.
//! Most are plain functions: `handle(service, caller, version, request) -> response`.
//! They never fail as a whole: an error has its place in the response, per topic or partition where
//! possible. The few requests that Kafka answers by closing return a
//! [`CloseConnection`].

mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod alter_share_group_offsets;
mod alter_user_scram_credentials;
pub(crate) mod api_versions;
pub(crate) mod consumer_group_describe;
pub(crate) mod consumer_group_heartbeat;
mod create_acls;
mod create_delegation_token;
mod create_partitions;
mod create_topics;
mod delete_acls;
pub(crate) mod delete_groups;
mod delete_records;
mod delete_share_group_offsets;
mod delete_topics;
mod describe_acls;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_delegation_token;
pub(crate) mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_share_group_offsets;
mod describe_topic_partitions;
mod describe_transactions;
mod describe_user_scram_credentials;
mod elect_leaders;
mod end_txn;
mod expire_delegation_token;
mod fetch;
pub(crate) mod find_coordinator;
mod get_telemetry_subscriptions;
pub(crate) mod heartbeat;

mod init_producer_id;
pub(crate) mod join_group;
pub(crate) mod leave_group;
mod list_config_resources;
pub(crate) mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_response;
mod list_transactions;
pub(crate) mod metadata;
pub(crate) mod offset_commit;
pub(crate) mod offset_delete;
pub(crate) mod offset_fetch;
mod offset_for_leader_epoch;
mod owned_documents;
mod produce;
mod producer_workarounds;
mod push_telemetry;
mod renew_delegation_token;
pub(crate) mod rights;
mod sasl_authenticate;
mod sasl_handshake;
mod share_acknowledge;
mod share_fetch;
mod share_fields;
mod share_group_describe;
mod share_group_heartbeat;
pub(crate) mod stakes;
mod streams_fields;
mod streams_group_describe;
mod streams_group_heartbeat;
mod streams_group_topology_description_update;
pub(crate) mod sync_group;
mod token_fields;
mod transaction_fields;
mod txn_offset_commit;
mod unregister_broker;
mod unregister_controller;
mod update_features;
mod write_txn_markers;

use bytes::Bytes;
use ottla_service::{Caller, Service, ServiceError};
use ottla_wire::apis::{APIS, ApiKey};

use crate::request::{
    CloseConnection, HandlerFuture, PendingResponse, ReceivedRequest, RequestContext,
    RequestMemory, ResponseMemory,
};

/// The handler of an API.
struct Handler {
    key: ApiKey,
    /// Starts a request.
    start: for<'a> fn(RequestContext<'a>) -> HandlerFuture<'a>,
    /// Answers a request that must not start, because it is late.
    refuse: for<'a> fn(RequestContext<'a>, ServiceError) -> HandlerFuture<'a>,
}

/// Every handler, in the order of the table of APIs.
const HANDLERS: &[Handler; APIS.len()] = &[
    produce::HANDLER,
    fetch::HANDLER,
    list_offsets::HANDLER,
    metadata::HANDLER,
    offset_commit::HANDLER,
    offset_fetch::HANDLER,
    find_coordinator::HANDLER,
    join_group::HANDLER,
    heartbeat::HANDLER,
    leave_group::HANDLER,
    sync_group::HANDLER,
    describe_groups::HANDLER,
    list_groups::HANDLER,
    sasl_handshake::HANDLER,
    api_versions::HANDLER,
    create_topics::HANDLER,
    delete_topics::HANDLER,
    delete_records::HANDLER,
    init_producer_id::HANDLER,
    offset_for_leader_epoch::HANDLER,
    add_partitions_to_txn::HANDLER,
    add_offsets_to_txn::HANDLER,
    end_txn::HANDLER,
    write_txn_markers::HANDLER,
    txn_offset_commit::HANDLER,
    describe_acls::HANDLER,
    create_acls::HANDLER,
    delete_acls::HANDLER,
    describe_configs::HANDLER,
    alter_configs::whole::HANDLER,
    alter_replica_log_dirs::HANDLER,
    describe_log_dirs::HANDLER,
    sasl_authenticate::HANDLER,
    create_partitions::HANDLER,
    create_delegation_token::HANDLER,
    renew_delegation_token::HANDLER,
    expire_delegation_token::HANDLER,
    describe_delegation_token::HANDLER,
    delete_groups::HANDLER,
    elect_leaders::HANDLER,
    alter_configs::incremental::HANDLER,
    alter_partition_reassignments::HANDLER,
    list_partition_reassignments::HANDLER,
    offset_delete::HANDLER,
    describe_client_quotas::HANDLER,
    alter_client_quotas::HANDLER,
    describe_user_scram_credentials::HANDLER,
    alter_user_scram_credentials::HANDLER,
    describe_quorum::HANDLER,
    update_features::HANDLER,
    describe_cluster::HANDLER,
    describe_producers::HANDLER,
    unregister_broker::HANDLER,
    describe_transactions::HANDLER,
    list_transactions::HANDLER,
    consumer_group_heartbeat::HANDLER,
    consumer_group_describe::HANDLER,
    get_telemetry_subscriptions::HANDLER,
    push_telemetry::HANDLER,
    list_config_resources::HANDLER,
    describe_topic_partitions::HANDLER,
    share_group_heartbeat::HANDLER,
    share_group_describe::HANDLER,
    share_fetch::HANDLER,
    share_acknowledge::HANDLER,
    streams_group_heartbeat::HANDLER,
    streams_group_describe::HANDLER,
    describe_share_group_offsets::HANDLER,
    alter_share_group_offsets::HANDLER,
    delete_share_group_offsets::HANDLER,
    streams_group_topology_description_update::HANDLER,
    unregister_controller::HANDLER,
];

// An API without a handler, or in another place than its handler, does not compile.
const _: () = {
    let mut at = 0;
    while at < APIS.len() {
        assert!(HANDLERS[at].key as i16 == APIS[at].key as i16);
        at += 1;
    }
};

/// Starts a request with the handler of its API, or answers it with `refusal`.
pub(crate) fn start(
    request: RequestContext<'_>,
    refusal: Option<ServiceError>,
) -> HandlerFuture<'_> {
    let api = request.request.api;
    let handlers = if api.is_private() { &[owned_documents::HANDLER][..] } else { &HANDLERS[..] };
    let handler = handlers.iter().find(|handler| handler.key == api.key);
    let handler = handler.expect("the assertion above: every API of the table has one");
    match refusal {
        None => (handler.start)(request),
        Some(error) => (handler.refuse)(request, error),
    }
}

/// The same for a request without a connection, whose sender holds its memory. Returns the body of the response.
pub(crate) async fn answer(
    service: &Service,
    caller: &mut Caller,
    request: ReceivedRequest,
    refusal: Option<ServiceError>,
) -> Result<Bytes, CloseConnection> {
    let ReceivedRequest { api, version, .. } = request;
    let mut channel = service.open_channel(caller);
    let budget = service.budgets().responses.clone();
    let responses = ResponseMemory::new(budget, caller.key(), channel.long_polls().clone());
    let scope = RequestContext {
        service,
        caller,
        request,
        memory: RequestMemory::default(),
        responses: &responses,
        channel: &mut channel,
        fetch_session: &mut None,
        fetch_sessions: None,
    };
    match start(scope, refusal).await? {
        PendingResponse::Response(response) => Ok(response.await?.frame.into_body(api, version)),
        PendingResponse::Silent(outcome) => outcome.await.map(|()| Bytes::new()),
    }
}
