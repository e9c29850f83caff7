"""The chart fits what real clusters have: empty zones, a minimal DNS, service meshes, and tools that only render."""

import json

import pytest
from support import BINARY, CHART, certified_names, issue_certificate, run
from test_chart import (
    BUCKET,
    CASES,
    HELM,
    each_case,
    named,
    of_kind,
    pods,
    render,
    selected,
    variables,
)

ZONES = "--set=zones={a,b,c}"
SECURE = CASES["values-secure"]
LABEL = "topology.kubernetes.io/zone"


def controller(resources):
    return pods(resources, ("StatefulSet",))[0]["spec"]


@pytest.mark.parametrize(
    "values, waits",
    [
        ({"zones": ["a", "b", "c"]}, True),
        ({"zones": [{"name": name, "nodeSelector": {LABEL: f"west-{name}"}} for name in "abc"]}, True),
        ({"controllers": {"zoneSpread": "required"}}, True),
        ({"zones": ["a", "b", "c"], "controllers": {"zoneSpread": "preferred"}}, False),
        ({"zones": [{"name": name, "nodeSelector": {"rack": name}} for name in "abc"]}, False),
        ({"zones": ["a", "b"]}, False),
        ({}, False),
    ],
)
def test_controllers_wait_for_a_third_zone(values, waits):
    [spread] = controller(render(BUCKET, f"--set-json={json.dumps(values)}"))["topologySpreadConstraints"]
    assert (spread["whenUnsatisfiable"], spread.get("minDomains")) == (("DoNotSchedule", 3) if waits else ("ScheduleAnyway", None))


def test_each_controller_reads_its_listed_zone(tmp_path):
    resources = render(BUCKET, "--set-string=controllers.zones={b,1}")
    container = controller(resources)["containers"][0]
    assert "OTTLA__NODE__ZONE" not in variables(resources, container)
    for name, text in named(resources, "ConfigMap", "prod-ottla-controller-zones")["data"].items():
        (tmp_path / name).write_text(text)
    flag = container["args"][1].replace("/etc/ottla/zones", str(tmp_path))
    for node, zone in enumerate(["b", "1", ""]):
        assert f'zone = "{zone}"' in run(BINARY, "config", "print", flag.replace("$(OTTLA__NODE__ID)", str(node)), env={})


@pytest.mark.parametrize("more", [(), (ZONES,)])
def test_secured_brokers_advertise_only_services_that_lead_to_them(more):
    resources = render(*SECURE, *more)
    for pod in pods(resources, ("Deployment",)):
        found = variables(resources, pod["spec"]["containers"][0])
        assert "OTTLA__KAFKA__ADVERTISE_DOMAIN" not in found
        listeners = f"SASL_SSL://{found['OTTLA__KAFKA__ADVERTISE']},{found.get('OTTLA__KAFKA__ADVERTISED_LISTENERS', '')}"
        for listener in filter(None, listeners.split(",")):
            name, address = listener.split("://")
            service_name, port = address.split(".data.svc.cluster.local:")
            service = named(resources, "Service", service_name)["spec"]
            assert name in found["OTTLA__KAFKA__BALANCED_LISTENERS"].split(",")
            assert selected(resources, service["selector"]) == [pod] and "clusterIP" not in service
            assert int(port) in [one["port"] for one in service["ports"]]


def test_a_rendered_rollout_halts_at_a_certificate_without_the_new_name(tmp_path):
    resources = render(*SECURE, ZONES)
    [check] = pods(resources, ("Deployment",))[0]["spec"]["initContainers"]
    settings = {one["name"]: one["value"].replace("/etc/ottla/tls", str(tmp_path)) for one in check["env"]}
    names = certified_names(named(resources, "Certificate", "prod-ottla"))
    for issued, code in [(names, 0), ([name for name in names if "-brokers." not in name], 1)]:
        issue_certificate(tmp_path, issued)
        run(BINARY, *check["args"], env=settings, cwd=tmp_path, code=code)


@each_case
def test_a_service_lists_every_port_and_a_headless_one_those_that_are_called_by_address(case):
    resources = render(*CASES[case])
    for pod in pods(resources, ("Deployment", "StatefulSet")):
        services = [one["spec"] for one in of_kind(resources, "Service") if pod in selected(resources, one["spec"]["selector"])]
        for port in pod["spec"]["containers"][0]["ports"]:
            listing = [one for one in services for listed in one["ports"] if listed.get("targetPort", listed["port"]) in port.values()]
            assert listing, port
            assert port["name"] in {"outside", "registry", "rest"} or any(one.get("clusterIP") == "None" for one in listing), port


def test_only_brokers_get_the_certificate_for_outside_clients_and_it_has_only_their_hosts():
    resources = render(*CASES["aws-values"])
    certificate = named(resources, "Certificate", "prod-ottla-external")["spec"]
    assert certificate["dnsNames"] == [*(f"prod-ottla-eu-central-1{zone}.kafka.example.com" for zone in "ab"), "c.example.com"]
    for pod in pods(resources, ("Deployment", "StatefulSet")):
        is_broker = "ottla/broker" in pod["metadata"]["labels"]
        assert (certificate["secretName"] in json.dumps(pod["spec"]["volumes"])) == is_broker
        found = variables(resources, pod["spec"]["containers"][0]).get("OTTLA__KAFKA__LISTENER_CERTIFICATE_FILE")
        assert found == ("OUTSIDE:/etc/ottla/outside-tls/tls.crt" if is_broker else None)


def test_each_ipv6_pod_counts_as_a_host():
    def prefix_length(*more):
        return named(render(BUCKET, *more), "ConfigMap", "prod-ottla")["data"].get("OTTLA__KAFKA__IPV6_PREFIX_LENGTH")

    assert prefix_length() is None
    assert prefix_length("--set=ipv6=true") == "128"
    assert prefix_length("--set=ipv6=true,settings.kafka.ipv6_prefix_length=64") == "64"


def test_the_pace_of_a_rollout_is_a_value():
    resources = render(BUCKET, "--set=brokers.minReadySeconds=900,controllers.minReadySeconds=0")
    brokers = named(resources, "Deployment", "prod-ottla-broker")["spec"]
    assert brokers["progressDeadlineSeconds"] > brokers["minReadySeconds"] == 900
    assert named(resources, "StatefulSet", "prod-ottla-controller")["spec"]["minReadySeconds"] == 0


def test_a_rendered_hook_deletes_no_topic_unless_it_is_allowed():
    def pruned(*more):
        resources = render(BUCKET, "--set=topics[0].name=orders,prune={topics,quotas}", *more)
        files = named(resources, "ConfigMap", "prod-ottla-setup")["data"]
        job = pods(resources, ("Job",))[0]["spec"]
        commands = [one["args"] for one in job["initContainers"] + job["containers"] if one["args"][0] == "apply"]
        applied = [(json.loads(files[words[2].split("/")[-1]]), words) for words in commands if "--dry-run" not in words]
        assert any("topics" in lists for lists, _ in applied)
        return {kind for lists, words in applied if "--prune" in words for kind in lists}

    assert pruned() == {"quotas"}
    assert pruned("--set=allowRenderedPrune=true") == {"quotas", "topics"}


def test_plaintext_logins_from_outside_need_consent_or_an_upgrade_and_get_a_warning():
    exposed = (BUCKET, "--set=external.type=LoadBalancer,external.host=a,auth.enabled=true")
    assert named(render(*exposed, "--is-upgrade"), "Service", "prod-ottla-external")
    notes = run(HELM, "install", "prod", CHART, "--dry-run=client", *exposed, "--set=external.allowPlaintext=true", env={})
    assert "WARNING: outside clients send their passwords" in notes


def test_the_reused_values_of_0_3_0_still_render():
    lacking = [
        "allowRenderedPrune",
        "brokers.minReadySeconds",
        "controllers.allowShrink",
        "controllers.minReadySeconds",
        "controllers.zoneSpread",
        "controllers.zones",
        "external.allowPlaintext",
        "external.issuerRef",
        "external.tlsSecret",
    ]
    values = (*SECURE, ZONES, "--set=auth.existingSecret=password,external.type=NodePort,external.domain=example.com")
    assert render(*values, *(f"--set={name}=null" for name in lacking)) == render(*values)
