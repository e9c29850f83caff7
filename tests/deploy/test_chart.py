"""The chart without a cluster: it renders valid resources that fit together, and refuses bad values."""

import functools
import json
import re
import sys
from pathlib import Path

import jsonschema
import kubernetes_validate
import pytest
import yaml
from support import (
    BINARY,
    CHART,
    ROOT,
    TOOLS,
    certified_names,
    check_settings,
    issue_certificate,
    packaged,
    run,
)

HELM = TOOLS / "bin/helm"
BUCKET = "--set=objectStore.url=s3://records"
CASES = {path.stem: (f"--values={path}",) for path in [*sorted(CHART.glob("ci/*.yaml")), CHART / "values-dev.yaml"]}
CASES["values-secure"] = (BUCKET, f"--values={CHART}/values-secure.yaml")
CUSTOM_RESOURCES = yaml.safe_load(Path(__file__).with_name("custom_resources.yaml").read_text())
OLDEST, NEWEST = "1.30", "1.37"

each_case = pytest.mark.parametrize("case", CASES)


class StrictLoader(yaml.CSafeLoader):
    def construct_mapping(self, node, deep=False):
        keys = [key.value for key, _ in node.value]
        assert len(keys) == len(set(keys)), f"a repeated key in {keys}"
        return super().construct_mapping(node, deep)


@functools.cache
def render(*arguments, version=NEWEST):
    text = run(HELM, "template", "prod", CHART, "--namespace=data", f"--kube-version={version}.0", *arguments)
    return [resource for resource in yaml.load_all(text, StrictLoader) if resource]


def of_kind(resources, *kinds):
    return [resource for resource in resources if resource["kind"] in kinds]


def named(resources, kind, name):
    return next(one for one in of_kind(resources, kind) if one["metadata"]["name"] == name)


def pods(resources, kinds=("Deployment", "StatefulSet", "Job", "Pod")):
    return [one["spec"].get("template", one) for one in of_kind(resources, *kinds)]


def selected(resources, selector):
    return [pod for pod in pods(resources) if selector.items() <= pod["metadata"]["labels"].items()]


def variables(resources, container, address="10.1.2.3"):
    found = {}
    for source in container["envFrom"]:
        if "configMapRef" in source:
            found |= named(resources, "ConfigMap", source["configMapRef"]["name"])["data"]
    # The only setting that comes from a field is a controller's id.
    return found | {one["name"]: one.get("value", "0").replace("$(POD_IP)", address) for one in container["env"]}


@each_case
def test_it_passes_the_lint(case):
    run(HELM, "lint", "--strict", CHART, *CASES[case])


@pytest.mark.parametrize("case, version", [(case, NEWEST) for case in CASES] + [("aws-values", OLDEST)])
def test_resources_match_their_schemas_strictly(case, version):
    resources = render(*CASES[case], version=version)
    for resource in resources:
        if resource["kind"] in CUSTOM_RESOURCES:
            jsonschema.validate(resource["spec"], CUSTOM_RESOURCES[resource["kind"]])
        else:
            kubernetes_validate.validate(resource, version, strict=True)
        assert re.fullmatch("[a-z]([a-z0-9-]{0,61}[a-z0-9])?", resource["metadata"]["name"])
    names = [(resource["kind"], resource["metadata"]["name"]) for resource in resources]
    assert len(names) == len(set(names))


@each_case
def test_selectors_and_ports_lead_to_pods(case):
    resources = render(*CASES[case])
    for service in of_kind(resources, "Service"):
        backends = selected(resources, service["spec"]["selector"])
        assert backends, service["metadata"]["name"]
        for pod in backends:
            ports = [value for port in pod["spec"]["containers"][0]["ports"] for value in port.values()]
            assert all(port.get("targetPort", port["port"]) in ports for port in service["spec"]["ports"])
    for owner in of_kind(resources, "PodDisruptionBudget", "Deployment", "StatefulSet"):
        assert len(selected(resources, owner["spec"]["selector"]["matchLabels"])) == 1
    for scaler in of_kind(resources, "HorizontalPodAutoscaler"):
        assert "replicas" not in named(resources, "Deployment", scaler["spec"]["scaleTargetRef"]["name"])["spec"]


@each_case
def test_pods_are_restricted_and_bounded(case):
    for pod in pods(render(*CASES[case])):
        spec = pod["spec"]
        assert spec["securityContext"]["runAsNonRoot"] and not spec["automountServiceAccountToken"]
        assert spec["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
        for container in spec["containers"] + spec.get("initContainers", []):
            context = container["securityContext"]
            assert context["capabilities"] == {"drop": ["ALL"]} and not context["allowPrivilegeEscalation"]
            assert context["readOnlyRootFilesystem"] and container["resources"]["limits"]["memory"]
            run(BINARY, *(word.replace("$(RESTORE)", "false") for word in container["args"]), "--help")


@each_case
def test_the_binary_accepts_the_settings_and_the_certificate_of_every_node(case, tmp_path):
    resources = render(*CASES[case])
    certificates = [one for one in of_kind(resources, "Certificate") if "dnsNames" in one["spec"]]
    own = ["*.prod-ottla-controller.data.svc.cluster.local", "prod-ottla.data.svc.cluster.local", "localhost"]
    names = certified_names(certificates[0]) if certificates else [*(f"DNS:{name}" for name in own), "IP:192.0.2.1"]
    for folder in ["tls", "password"]:
        (tmp_path / folder).mkdir()
    issue_certificate(tmp_path / "tls", names)
    for outside in certificates[1:]:
        (tmp_path / "outside-tls").mkdir()
        issue_certificate(tmp_path / "outside-tls", certified_names(outside))
    (tmp_path / "password/password").write_text("a long password")
    for pod in pods(resources, ("Deployment", "StatefulSet")):
        found = variables(resources, pod["spec"]["containers"][0], "fd00::3" if case == "google-values" else "10.1.2.3")
        check_settings({name: value.replace("/etc/ottla", str(tmp_path)) for name, value in found.items()}, tmp_path)


def test_a_bucket_is_enough_for_three_controllers_and_brokers_without_volumes():
    resources = render(BUCKET, "--set=zones={a,b,c}")
    assert [one["spec"]["replicas"] for one in of_kind(resources, "StatefulSet")] == [3]
    brokers = pods(resources, ("Deployment",))
    assert [pod["spec"]["nodeSelector"]["topology.kubernetes.io/zone"] for pod in brokers] == ["a", "b", "c"]
    assert not any("volumes" in pod["spec"] for pod in brokers)
    assert len(of_kind(resources, "HorizontalPodAutoscaler")) == 3
    assert len(of_kind(resources, "PodDisruptionBudget")) == 4


def test_a_setting_restarts_only_the_nodes_that_it_concerns():
    def changed(*arguments):
        before, after = (pods(render(BUCKET, *more), ("StatefulSet", "Deployment")) for more in [(), arguments])
        return {old["metadata"]["labels"]["app.kubernetes.io/component"] for old, new in zip(before, after) if old != new}

    assert changed("--set=settings.produce.linger=1s") == {"broker"}
    assert changed("--set=schemaRegistry.enabled=true,restApi.enabled=true,icebergCatalog.enabled=true") == {"broker"}
    assert changed("--set=settings.log.format=json") == {"broker", "controller"}
    assert changed("--set=restore.enabled=true") == set()


@pytest.mark.parametrize("value, api, port", [("schemaRegistry", "registry", 8081), ("restApi", "rest", 8082), ("icebergCatalog", "iceberg", 8181)])
def test_an_http_api_is_off_until_its_value_gives_it_a_service_a_name_and_a_rule(value, api, port):
    secured = (BUCKET, f"--values={CHART}/values-secure.yaml", "--set=networkPolicy.enabled=true")
    # An upgrade with --reuse-values lacks the value.
    assert not re.search(r"\b808[12]\b", json.dumps(render(*secured, f"--set={value}=null")))
    resources = render(*secured, f"--set={value}.enabled=true")
    assert named(resources, "ConfigMap", "prod-ottla-broker")["data"][f"OTTLA__{api.upper()}__LISTEN"] == f"0.0.0.0:{port}"
    assert named(resources, "Service", f"prod-ottla-{api}")["spec"]["ports"] == [
        {"name": api, "port": port, "targetPort": api, "appProtocol": "https"}
    ]
    assert f"prod-ottla-{api}.data.svc" in named(resources, "Certificate", "prod-ottla")["spec"]["dnsNames"]
    rules = named(resources, "NetworkPolicy", "prod-ottla")["spec"]["ingress"]
    assert [{"port": 9092} in rule["ports"] for rule in rules if {"port": port} in rule["ports"]] == [True]


def test_settings_and_declarations_keep_their_values():
    resources = render(*CASES["aws-values"])
    settings = named(resources, "ConfigMap", "prod-ottla-broker")["data"]
    assert settings["OTTLA__PRODUCE__OBJECT_SIZE"] == "16777216"
    assert re.fullmatch("ZONE_EU_CENTRAL_1A=eu-central-1a,.*,10.1.0.0/16=eu-central-1a", settings["OTTLA__KAFKA__CLIENT_ZONES"])
    assert named(resources, "ConfigMap", "prod-ottla")["data"]["OTTLA__KAFKA__AUTO_CREATE_TOPICS"] == "false"
    files = named(resources, "ConfigMap", "prod-ottla-setup")["data"]
    assert '"retention.ms": 604800000' in files["kept.json"]
    assert [list(json.loads(text)) for text in files.values()] == [["topics", "users"], ["acls", "quotas"]]


def test_namespaces_and_aliases_reach_the_hook_and_the_outside_listener():
    red = {"name": "red", "limits": {"stored.bytes": 2**40}, "users": [{"name": "rita", "passwordSecret": {"name": "rita"}}]}
    namespaces = [red, {"name": "blue", "topics": [{"name": "orders"}]}]
    aliases = [{"name": "sales", "topic": "orders", "from": "blue"}]
    values = [f"--set-json=namespaces={json.dumps(namespaces)}", f"--set-json=aliases={json.dumps(aliases)}"]
    resources = render(*CASES["aws-values"], *values, "--set=external.namespace=red")
    kept = json.loads(named(resources, "ConfigMap", "prod-ottla-setup")["data"]["kept.json"])
    assert kept["aliases"] == aliases
    assert kept["namespaces"] == [red | {"users": [{"name": "rita", "passwordFile": "/etc/ottla/namespaces/0/0"}]}, namespaces[1]]
    secret = {"name": "rita", "items": [{"key": "password", "path": "namespaces/0/0"}]}
    assert {"secret": secret} in named(resources, "Job", "prod-ottla-setup")["spec"]["template"]["spec"]["volumes"][0]["projected"]["sources"]
    assert named(resources, "ConfigMap", "prod-ottla-broker")["data"]["OTTLA__KAFKA__LISTENER_NAMESPACES"] == "OUTSIDE:red"


def test_a_pipeline_reaches_the_hook_with_its_source_also_when_topics_are_pruned():
    topics = [{"name": "orders"}]
    pipelines = [{"name": "shop", "source": "orders", "stages": [{"name": "price", "outputs": ["total"], "timeout": "30s"}]}]
    values = [f"--set-json=topics={json.dumps(topics)}", f"--set-json=pipelines={json.dumps(pipelines)}"]
    resources = render(*CASES["aws-values"], *values, "--set=prune={topics}", "--set=allowRenderedPrune=true")
    files = named(resources, "ConfigMap", "prod-ottla-setup")["data"]
    kept = json.loads(files["kept.json"])
    assert (kept["pipelines"], kept["topics"]) == (pipelines, topics)
    assert "pipelines" not in json.loads(files["pruned.json"])


def test_declared_schemas_reach_the_hook():
    schemas = [{"subject": "orders-value", "compatibility": "FULL", "schema": '["null", "long"]'}]
    resources = render(*CASES["aws-values"], "--set=schemaRegistry.enabled=true", f"--set-json=schemas={json.dumps(schemas)}")
    assert json.loads(named(resources, "ConfigMap", "prod-ottla-setup")["data"]["kept.json"])["schemas"] == schemas


@pytest.mark.parametrize(
    "values, error",
    [
        ("objectStore.url=", "set objectStore.url"),
        ("objectStore.url=bucket", "/objectStore/url"),
        ("objectStore.endpoint=https://user:secret@host", "/objectStore/endpoint"),
        ("objectstore.url=s3://a", "objectstore"),
        ("brokers.replica=3", "replica"),
        ("controllers.replicas=2", "/controllers/replicas"),
        ("brokers.resources.limits.memory=2GB", "/brokers/resources/limits/memory"),
        ("brokers.terminationGracePeriodSeconds=20", "at least 25 more"),
        ("brokers.autoscaling.minReplicas=20", "above its maxReplicas"),
        ("brokers.replicas=6", "the autoscaler sets"),
        ("controllers.replicas=null", "replicas"),
        ("settings.log.format=xml", "/settings/log/format"),
        ("settings.kafka.num_partitions=many", "/settings/kafka/num_partitions"),
        ("settings.produce.linger=100", "/settings/produce/linger"),
        ("topics[0].name=a,topics[0].configs.x=9223372036854775807", "/topics/0/configs/x"),
        ("external.sourceRanges={192.0.2.0/24}", "need external.type=LoadBalancer"),
        ("namespaces[0].name=Red", "/namespaces/0/name"),
        ("namespaces[0].name=a,namespaces[0].schemas[0].subject=s,namespaces[0].schemas[0].schema=t", "need the registry"),
        ("zones={a,A}", "twice"),
        ("zones={admin}", "reserved"),
        ("zones={rest},restApi.enabled=true", "reserved"),
        ("zones={a b}", "/zones/0"),
        ("settings.produce.lingre=1s", "lingre"),
        ("settings.object_store.secret_access_key=secret", "is a secret"),
        ("settings.security.bootstrap_password=secret", "is a secret"),
        ("settings.console.oidc_client_secret=secret", "is a secret"),
        ("settings.monitoring.otlp_headers=secret", "is a secret"),
        ("settings.node.id=3", "set by the chart"),
        ("tls.enabled=true", "needs a certificate"),
        ("tls.existingSecret=certificate", "TLS is off"),
        ("external.type=NodePort,external.host=a", "auth.enabled=true"),
        ("external.type=NodePort,auth.enabled=true", "external.domain"),
        ("users[0].name=alice", "users need a login"),
        ("auth.enabled=true,users[0].name=alice,users[0].password=secret", "password"),
        ("schemas[0].subject=a,schemas[0].schema=b", "schemas need the registry"),
        ("external.type=LoadBalancer,external.host=a,auth.enabled=true", "external.allowPlaintext=true"),
        ("external.type=NodePort,external.host=a,auth.enabled=true", "external.allowPlaintext=true"),
        ("external.tlsSecret=public", "for outside clients with TLS"),
        ("brokers.minReadySeconds=-1", "/brokers/minReadySeconds"),
        ("controllers.zones={a b}", "/controllers/zones/0"),
        ("prune={topics}", "would delete all records"),
    ],
)
def test_a_bad_value_is_refused_by_its_name(values, error):
    assert error in run(HELM, "template", CHART, BUCKET, f"--set={values}", code=1)


def test_the_generated_files_are_current():
    run(sys.executable, ROOT / "deploy/helm/generate.py", "--check")


def test_the_package_runs_the_image_of_its_release():
    version = run(BINARY, "--version").split()[-1]
    assert f'image: "ottla:{version}"' in run(HELM, "template", packaged(f"ottla-{version}.tgz"), BUCKET)
    assert f"\nversion: {version}\n" in (CHART / "Chart.yaml").read_text()
