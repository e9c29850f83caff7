//! The settings of monitoring and of the console.

use std::time::Duration;

use ottla_model::HostPort;

use super::NameList;
use crate::define::section;
use crate::value::Secret;

section! {
    /// Findings, metrics of topics and groups, the canary, and the push of metrics. Use the same
    /// values on all nodes.
    pub struct Monitoring in "monitoring" {
        /// Interval at which the leader measures lag, traffic and cost.
        interval: Duration = "10s", range "500ms" to "5m";
        /// Time without a new committed offset, while records wait, after which a group is
        /// stalled. A group that usually commits less often gets more time. A background
        /// job is reported after failing for this time.
        stall_time: Duration = "40s", range "1s" to "7d";
        /// Groups that are never reported as stalled, comma-separated. A final `*` matches any rest.
        /// An entry `job:KIND/NAME` names a background job, which is then never stalled or behind.
        ignored_groups: NameList = "console-consumer-*";
        /// Age at which an open transaction is stuck. With Flink, set it above the checkpoint
        /// interval.
        transaction_time: Duration = "40s", range "1s" to "7d";
        /// Topics with series of their own, the largest first. The rest are summed up.
        topics_max: u32 = "2000", range "0" to "200000";
        /// Pairs of a group and a topic with lag series. Beyond it, the least lag is omitted.
        groups_max: u32 = "5000", range "0" to "200000";
        /// Partitions with series of their own, and as many committed offsets. The topics with the
        /// most partitions get one series with `partition="all"` instead.
        partitions_max: u32 = "5000", range "0" to "200000";
        /// Serve `/metrics/cluster`, with the names of topics and groups, on
        /// `admin.monitoring_listen` too. That listener needs no credential.
        expose_names: bool = "false";
        /// Interval at which a broker writes a record to the topic `__ottla_canary` and reads it
        /// back. Each costs an idle broker a PUT. 0: no canary.
        canary_interval: Duration = "0us", range "0us" to "1h";
        /// Interval at which the metrics of all nodes are written to the topic `__ottla_metrics`.
        /// Each round costs an idle cluster a PUT. 0: no such topic.
        metrics_topic_interval: Duration = "0us", range "0us" to "1h";
        /// Interval at which metrics are pushed by OTLP and StatsD.
        push_interval: Duration = "15s", range "500ms" to "1h";
        /// URL of a receiver of OTLP over HTTP, such as `http://collector:4318`. `/v1/metrics` is
        /// appended unless the path ends with it. Not set: no push.
        otlp_endpoint: Option<String> = "";
        /// HTTP headers of these requests, as `name=value`, comma-separated. Percent escapes are
        /// decoded, as in `OTEL_EXPORTER_OTLP_HEADERS`.
        otlp_headers: Option<Secret> = "";
        /// Host and UDP port of a StatsD server. Not set: no push.
        statsd_address: Option<HostPort> = "";
        /// Send labels as DogStatsD tags. Otherwise their values become parts of the name.
        statsd_tags: bool = "true";
    }
}

section! {
    /// The web console on the admin listener.
    pub struct Console in "console" {
        /// Serve the console, and the routes of `/v1` that read or write records, or change topics, groups, users, ACLs and quotas.
        enabled: bool = "true";
        /// Client id of the console at `oauth.issuer`, for logins by OpenID Connect. Register the
        /// console's URL as its redirect URI. Not set: passwords and tokens only.
        oidc_client_id: Option<String> = "";
        /// Secret of that client. Not set: a public client.
        oidc_client_secret: Option<Secret> = "";
        /// Scopes of the login, separated by spaces.
        oidc_scopes: String = "openid";
    }
}
