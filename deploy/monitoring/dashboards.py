#!/usr/bin/env python3
"""Generates the Grafana dashboards; with --check, fails if one is stale.

A panel is a title, a unit, and its queries by legend. Each metric in a query gets the selector of the chosen cluster.
"""

import json
import re
import sys
from pathlib import Path
from typing import Any

Json = dict[str, Any]
Panel = tuple[str, str, dict[str, str]]

FOLDER = Path(__file__).resolve().parent / "dashboards"
SOURCE = {"type": "prometheus", "uid": "${datasource}"}
CLUSTER = 'namespace=~"$namespace",job="$job"'


def rate(metric: str, by: str = "") -> str:
    return f"sum by ({by}) (rate({metric}[$__rate_interval]))"


def quantile(share: float, metric: str, by: str = "") -> str:
    return f"histogram_quantile({share}, {rate(metric + '_bucket', f'le,{by}'.strip(','))})"


def legend(by: str) -> str:
    return " ".join("{{" + label + "}}" for label in by.split(","))


def rates(metric: str, by: str) -> dict[str, str]:
    return {legend(by): rate(metric, by)}


def levels(metric: str, by: str) -> dict[str, str]:
    return {legend(by): f"max by ({by}) ({metric})"}


def p99(metric: str, by: str) -> dict[str, str]:
    return {legend(by): quantile(0.99, metric, by)}


def spread(metric: str) -> dict[str, str]:
    return {"p50": quantile(0.5, metric), "p99": quantile(0.99, metric)}


def top(queries: dict[str, str]) -> dict[str, str]:
    return {name: f"topk(10, {query})" for name, query in queries.items()}


def or_zero(queries: dict[str, str]) -> dict[str, str]:
    """For a feature that a cluster may not use."""
    return {name: f"{query} or on () vector(0)" for name, query in queries.items()}


def by_zone(query: str) -> dict[str, str]:
    brokers = 'max by (instance, zone) (ottla_node_info{roles=~".*broker.*"})'
    return {"{{zone}}": f"sum by (zone) ({query} * on (instance) group_left (zone) {brokers})"}


PRODUCED, FETCHED = rate("ottla_produce_bytes_total"), rate("ottla_fetch_response_bytes_sum")
HITS, MISSES = rate("ottla_cache_hits_total"), rate("ottla_cache_misses_total")
COST = "sum(max by (item) (ottla_monthly_cost_dollars))"
ON_CONTROLLERS = 'and on (instance) ottla_node_info{roles=~".*controller.*"}'

# A panel whose only query has no legend is a single number.
DASHBOARDS: dict[str, list[Panel]] = {
    "Overview": [
        ("Problems", "none", {"": 'sum(max by (id) (ottla_findings{severity!="notice"}))'}),
        ("Produced", "binBps", {"": PRODUCED}),
        ("Produce latency, p99", "s", {"": quantile(0.99, "ottla_produce_ack_seconds")}),
        ("Cost per month", "currencyUSD", {"": COST}),
        ("Findings of ottla doctor", "none", levels("ottla_findings > 0", "severity,id")),
        ("Errors in responses", "ops", rates("ottla_kafka_errors_total", "api,error")),
        ("Throughput", "binBps", {"produced": PRODUCED, "fetched": FETCHED}),
        ("Produce latency", "s", spread("ottla_produce_ack_seconds")),
        ("Groups with the most lag", "s", top(levels("ottla_group_lag_seconds", "group"))),
        ("Canary, p99", "s", p99("ottla_canary_seconds", "instance")),
        ("CPU cores", "none", rates("process_cpu_seconds_total", "instance")),
        ("Resident memory", "bytes", levels("process_resident_memory_bytes", "instance")),
    ],
    "Write path": [
        ("Bytes by route", "binBps", rates("ottla_produce_route_bytes_total", "route")),
        ("Batches by outcome", "ops", rates("ottla_produce_batches_total", "outcome")),
        ("Latency by stage, p99", "s", p99("ottla_produce_stage_seconds", "stage")),
        ("Latency by broker, p99", "s", p99("ottla_produce_ack_seconds", "instance")),
        ("Busiest topics by bytes", "binBps", top(rates("ottla_topic_produced_bytes_total", "topic"))),
        ("Busiest topics by records", "cps", top(rates("ottla_topic_produced_records_total", "topic"))),
        ("Objects by the reason of their seal", "ops", rates("ottla_flush_total", "reason")),
        ("Object size", "bytes", spread("ottla_object_bytes")),
        ("Buffered bytes", "bytes", levels("ottla_buffer_bytes", "instance")),
        ("Requests that wait for memory", "none", rates("ottla_backpressure_seconds_total", "instance")),
    ],
    "Read path": [
        ("Lag in time", "s", top(levels("ottla_group_lag_seconds", "group,topic"))),
        ("Lag in records", "short", top(levels("ottla_group_lag_records", "group,topic"))),
        ("Busiest topics", "binBps", top(rates("ottla_topic_fetched_bytes_total", "topic"))),
        ("Latency by stage, p99", "s", p99("ottla_fetch_stage_seconds", "stage")),
        ("Cache hits", "percentunit", {"hits": f"{HITS} / ({HITS} + {MISSES})"}),
        ("Reads from brokers of the zone", "ops", rates("ottla_zone_reads_total", "outcome")),
        ("GETs by cause", "reqps", rates('ottla_objectstore_requests_total{op="get"}', "cause")),
        ("Partition errors", "ops", rates("ottla_fetch_partition_errors_total", "reason")),
        ("Oldest open transaction", "s", {"age": "max(ottla_oldest_open_transaction_seconds)"}),
        ("Response size", "bytes", spread("ottla_fetch_response_bytes")),
        ("Tasks that wait for a worker", "short", or_zero(top(levels('ottla_pipeline_tasks{state="waiting"}', "pipeline,stage")))),
        ("Failed instances of pipelines", "short", or_zero(top(levels('ottla_pipeline_instances{state="failed"}', "pipeline")))),
    ],
    "Control plane": [
        ("Leaders", "none", {"": "sum(ottla_raft_is_leader)"}),
        ("Term", "none", {"": "max(ottla_raft_term)"}),
        ("Metadata, of its memory limit", "percentunit", {"": "max(ottla_state_usage_ratio)"}),
        ("Archive behind by", "s", {"": "max(ottla_archive_behind_seconds)"}),
        ("Leader", "none", levels(f"ottla_raft_is_leader {ON_CONTROLLERS}", "instance")),
        ("Commands", "ops", levels("rate(ottla_raft_commands_total[$__rate_interval])", "type")),
        ("Commit latency", "s", spread("ottla_raft_proposal_seconds")),
        ("fsync, p99", "s", p99("ottla_raft_fsync_seconds", "instance")),
        ("Free disk space", "bytes", levels('ottla_raft_disk_bytes{kind="available"}', "instance")),
        ("Raft log", "bytes", levels(f"ottla_raft_log_bytes {ON_CONTROLLERS}", "instance")),
        ("Entries of the metadata", "short", levels("ottla_state_entries", "kind")),
        ("Calls between nodes, p99", "s", p99("ottla_rpc_call_seconds", "method")),
    ],
    "Storage and cost": [
        ("Cost per month", "currencyUSD", {"": COST}),
        ("Stored", "bytes", {"": "sum(max by (level) (ottla_stored_bytes))"}),
        ("Age of the merge backlog", "s", {"": "max(ottla_merge_backlog_seconds)"}),
        ("Missing objects", "none", {"": "max(ottla_sweep_missing_objects)"}),
        ("Cost per month at S3's list prices", "currencyUSD", levels("ottla_monthly_cost_dollars", "item")),
        ("Largest topics", "bytes", top(levels("ottla_topic_size_bytes", "topic"))),
        ("Bytes by level", "bytes", levels("ottla_stored_bytes", "level")),
        ("Objects by level", "short", levels("ottla_stored_objects", "level")),
        ("Merge backlog", "bytes", {"not merged yet": "max(ottla_merge_backlog_bytes)"}),
        ("Merged", "binBps", rates("ottla_merge_bytes_total", "instance")),
        ("Requests to the store", "reqps", rates("ottla_objectstore_requests_total", "op,outcome")),
        ("Latency of the store, p99", "s", p99("ottla_objectstore_request_seconds", "op")),
    ],
    "Clients and zones": [
        ("Brokers by zone", "none", by_zone("max by (instance) (ottla_build_info)")),
        ("Connections by zone", "none", by_zone("ottla_kafka_connections")),
        ("Received from clients, by their zone", "binBps", rates("ottla_kafka_received_bytes_total", "locality")),
        ("Sent to clients, by their zone", "binBps", rates("ottla_kafka_sent_bytes_total", "locality")),
        ("Produced by zone", "binBps", by_zone(rate("ottla_produce_bytes_total", "instance"))),
        ("Requests that another zone should serve", "reqps", by_zone(rate("ottla_kafka_misplaced_requests_total", "instance"))),
        ("Requests", "reqps", rates("ottla_kafka_requests_total", "api")),
        ("Mean batch size", "bytes", {"size": f"{PRODUCED} / {rate('ottla_produce_batches_total')}"}),
        ("New connections", "cps", by_zone(rate("ottla_kafka_connections_accepted_total", "instance"))),
        ("Connections that quotas pause", "none", by_zone(rate("ottla_quota_throttle_seconds_total", "instance"))),
    ],
}


def selected(query: str) -> str:
    def select(metric: re.Match[str]) -> str:
        return metric[1] + "{" + CLUSTER + ("," if metric[2] else "}")

    return re.sub(r"\b((?:ottla|process)_\w+)(\{)?", select, query).replace("sum by () ", "sum")


def panels_of(definitions: list[Panel]) -> list[Json]:
    panels: list[Json] = []
    x = y = 0
    for title, unit, queries in definitions:
        is_number = "" in queries
        width, height = (6, 4) if is_number else (12, 8)
        defaults: Json = {"unit": unit, "min": 0, "color": {"mode": "palette-classic"}, "custom": {"fillOpacity": 8}}
        options: Json = {"legend": {"showLegend": True, "displayMode": "list", "placement": "bottom"}, "tooltip": {"mode": "multi"}}
        if is_number:
            defaults, options = {"unit": unit}, {"colorMode": "none", "graphMode": "none", "reduceOptions": {"calcs": ["last"]}}
        is_named = any(re.search("ottla_(group|topic|pipeline)_", query) for query in queries.values())
        panels.append({
            "id": len(panels) + 1,
            "title": title,
            "description": "Needs a scrape of /metrics/cluster." if is_named else "",
            "type": "stat" if is_number else "timeseries",
            "datasource": SOURCE,
            "gridPos": {"x": x, "y": y, "w": width, "h": height},
            "fieldConfig": {"defaults": defaults, "overrides": []},
            "options": options,
            "targets": [
                {"refId": chr(ord("A") + at), "expr": selected(query), "legendFormat": name, "instant": is_number}
                for at, (name, query) in enumerate(queries.items())
            ],
        })
        x, y = (0, y + height) if x + width == 24 else (x + width, y)
    return panels


def dashboard(name: str, title: str, definitions: list[Panel]) -> Json:
    values = {"type": "query", "datasource": SOURCE, "refresh": 2, "sort": 1}
    variables = [
        {"name": "datasource", "type": "datasource", "query": "prometheus"},
        # Outside of Kubernetes there is no such label, which "All" matches.
        {"name": "namespace", "query": "label_values(ottla_build_info, namespace)", "includeAll": True, "allValue": ".*", **values},
        {"name": "job", "query": 'label_values(ottla_build_info{namespace=~"$namespace"}, job)', **values},
    ]
    return {
        "uid": f"ottla-{name}",
        "title": f"Ottla / {title}",
        "tags": ["ottla"],
        "schemaVersion": 39,
        "graphTooltip": 1,
        "refresh": "30s",
        "time": {"from": "now-1h", "to": "now"},
        "links": [{"type": "dashboards", "tags": ["ottla"], "includeVars": True, "keepTime": True}],
        "templating": {"list": variables},
        "panels": panels_of(definitions),
    }


def main() -> None:
    for title, definitions in DASHBOARDS.items():
        name = title.lower().replace(" ", "-")
        path, text = FOLDER / f"{name}.json", json.dumps(dashboard(name, title, definitions), indent=1) + "\n"
        if "--check" not in sys.argv:
            path.write_text(text)
        elif path.read_text() != text:
            sys.exit(f"{path} is stale: run deploy/monitoring/dashboards.py")


if __name__ == "__main__":
    main()
