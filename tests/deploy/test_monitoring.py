"""The alert rules and the dashboards, as files and in the chart."""

import json
import re
import sys

import yaml
from support import ROOT, TOOLS, run
from test_chart import CASES, of_kind, render

PROMTOOL = TOOLS / "bin/promtool"
FILES = ROOT / "deploy/monitoring"
TESTS = ROOT / "tests/monitoring/alerts.test.yaml"


def rules_of(document):
    return {rule["alert"]: rule for group in document["groups"] for rule in group["rules"]}


RULES = rules_of(yaml.safe_load((FILES / "alerts.yaml").read_text()))


def test_every_alert_fires_in_its_test_and_has_a_runbook():
    run(PROMTOOL, "test", "rules", TESTS)
    cases = [case for test in yaml.safe_load(TESTS.read_text())["tests"] for case in test["alert_rule_test"]]
    fired = {case["alertname"]: case["exp_alerts"][0] for case in cases if "exp_alerts" in case}
    assert fired.keys() == RULES.keys()
    runbooks = (ROOT / "docs/operations/runbooks.md").read_text()
    for alert in fired.values():
        assert f"\n### {alert['exp_annotations']['runbook_url'].split('#')[1]}\n" in runbooks


def test_alerts_use_metrics_that_exist():
    reference = (ROOT / "docs/reference/metrics.md").read_text()
    for rule in RULES.values():
        for metric in re.findall(r"(\w+)\{", rule["expr"]):
            assert f"| `{metric.removesuffix('_bucket')}` |" in reference


def test_the_chart_narrows_every_selector_to_its_release(tmp_path):
    resources = render(*CASES["aws-values"])
    spec = of_kind(resources, "PrometheusRule")[0]["spec"]
    (tmp_path / "rules.yaml").write_text(yaml.safe_dump(spec))
    run(PROMTOOL, "check", "rules", tmp_path / "rules.yaml")
    rules = rules_of(spec)
    assert rules.keys() == RULES.keys() - {"OttlaConsumerLagging"}
    assert {rule["labels"]["severity"] for rule in rules.values()} == {"critical", "ticket"}
    [job] = [one["metadata"]["name"] for one in of_kind(resources, "Service") if one["spec"]["ports"][0]["name"] == "metrics"]
    for rule in rules.values():
        assert rule["expr"].count(f'{{namespace="data", job="{job}"') == rule["expr"].count("ottla_")


def test_the_chart_has_the_current_dashboards():
    run(sys.executable, FILES / "dashboards.py", "--check")
    [found] = [one for one in render(*CASES["aws-values"]) if "grafana_dashboard" in one["metadata"]["labels"]]
    files = {f"ottla-{path.name}": json.loads(path.read_text()) for path in FILES.glob("dashboards/*.json")}
    assert len(files) == 6
    assert {name: json.loads(text) for name, text in found["data"].items()} == files


def test_the_reused_values_of_a_chart_without_monitoring_still_render():
    lacking = "--set=prometheusRule=null,dashboards=null,serviceMonitor.topicsAndGroups=null"
    assert render(*CASES["default-values"], lacking) == render(*CASES["default-values"])


def test_the_replacements_of_kafkas_alerts_exist():
    section = (ROOT / "docs/operations/monitoring.md").read_text().split("### Replacing Kafka's alerts")[1].split("\n## ")[0]
    alerts = set(re.findall(r"`(Ottla\w+)`", section))
    assert alerts and alerts <= RULES.keys()
