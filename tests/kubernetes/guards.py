"""Changes of a release that need an API server, but no pod: a quota keeps these namespaces empty."""

import json
import subprocess

from support import packaged, run

PACKAGE = packaged("ottla-*.tgz")
BUCKET = "--set=objectStore.url=s3://records,objectStore.endpoint=http://127.0.0.1:9,objectStore.credentials.existingSecret=store"


def without_pods(name):
    run("kubectl", "create", "namespace", name)
    run("kubectl", "create", "quota", "nothing", f"--namespace={name}", "--hard=pods=0,persistentvolumeclaims=0")
    return f"--namespace={name}"


def guard_helm_upgrades():
    """With server-side apply, and with the patches of Helm 3."""
    for is_server_side in ["true", "false"]:
        namespace = without_pods(f"server-side-{is_server_side}")

        def upgrade(values, namespace=namespace, is_server_side=is_server_side, **options):
            flags = ["--install", "--no-hooks", f"--server-side={is_server_side}", namespace, BUCKET, f"--set={values}"]
            return run("helm", "upgrade", "ottla", PACKAGE, *flags, **options)

        def replicas(workload, namespace=namespace):
            return json.loads(run("kubectl", "get", workload, namespace, "--output=json"))["spec"]["replicas"]

        upgrade("controllers.replicas=5,brokers.autoscaling.enabled=false,brokers.replicas=6")
        # The autoscaler would restore only two brokers after a reset.
        for _ in range(2):
            upgrade("controllers.replicas=5")
            assert replicas("deployment/ottla-broker") == 6
        run("kubectl", "scale", "deployment/ottla-broker", "--replicas=7", namespace)
        assert "ottla quorum remove" in upgrade("controllers.replicas=3", code=1)
        upgrade("controllers.replicas=3,controllers.allowShrink=true")
        assert replicas("statefulset/ottla-controller") == 3
        upgrade("controllers.replicas=5")
        assert (replicas("statefulset/ottla-controller"), replicas("deployment/ottla-broker")) == (5, 7)

        exposed = "controllers.replicas=5,auth.enabled=true,allowProtocolChange=true,external.type=LoadBalancer,external.host=a"
        assert "external.allowPlaintext=true" in upgrade(exposed, code=1)
        upgrade(exposed + ",external.allowPlaintext=true")
        assert "WARNING: outside clients" in upgrade(exposed + ",topics[0].name=a,prune={topics}")
        assert '"topics"' in json.loads(run("kubectl", "get", "configmap/ottla-setup", namespace, "--output=json"))["data"]["pruned.json"]
        assert "guard" not in run("kubectl", "get", "configmaps", namespace)
        run("helm", "uninstall", "ottla", namespace)


def guard_rendered_changes():
    """Applies the first wave, as Argo CD does."""
    namespace = without_pods("rendered")

    def is_accepted(values):
        rendered = run("helm", "template", "ottla", PACKAGE, namespace, BUCKET, f"--set={values}", "--show-only=templates/guards.yaml")
        applied = subprocess.run(["kubectl", "apply", "--filename=-"], input=rendered, capture_output=True, text=True, check=False)
        assert applied.returncode == 0 or "field is immutable" in applied.stderr, applied.stderr
        return applied.returncode == 0

    assert [is_accepted(f"controllers.replicas={count}") for count in [1, 3, 1, 5, 5, 3]] == [True, True, False, True, True, False]
    assert is_accepted("controllers.replicas=3,controllers.allowShrink=true")
    assert not is_accepted("controllers.replicas=5,auth.enabled=true")
    assert is_accepted("controllers.replicas=5,auth.enabled=true,allowProtocolChange=true")
