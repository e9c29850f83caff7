"""The files of `make dist`, installed outside the checkout. Each node runs in namespaces of its own."""

import gzip
import hashlib
import io
import json
import os
import re
import shlex
import subprocess
import tarfile

import pytest
import yaml
from support import DIST, ROOT, check_settings, packaged, run

NAMESPACES = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
IS_ROOT = os.geteuid() == 0 and subprocess.run([*NAMESPACES, "true"], check=False).returncode == 0
needs_root = pytest.mark.skipif(not IS_ROOT, reason="installing and changing the user need root and namespaces")

# $server starts a node, and $ottla is its command line.
FIRST_RECORD = """
$server & node=$!
$ottla node ready --wait
$ottla topic create greetings
echo hello | $ottla topic produce greetings
test "$($ottla topic consume greetings --exit)" = hello
"""
STOP = "kill $node; wait $node\n"


def isolated(script, folder):
    user = [] if IS_ROOT else ["--map-root-user"]
    variables = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(folder)}
    return run(*NAMESPACES, *user, "bash", "-euxc", "ip link set lo up\n" + script, cwd=folder, env=variables)


def test_checksums_cover_all_files():
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=DIST)
    assert len(checked.splitlines()) == 6, checked


def test_the_tarball_runs_a_node(tmp_path):
    run("tar", "-xzf", packaged("*.tar.gz"), "--strip-components=1", cwd=tmp_path)
    binary = tmp_path / "bin/ottla"
    assert "libgcc" not in run("ldd", binary)
    sections = run("objdump", "-h", binary)
    assert ".gnu_debuglink" in sections and ".debug_" not in sections
    assert " T main" in run("nm", packaged("*.debug"))
    assert "Apache License" in (tmp_path / "LICENSE").read_text()
    assert "prune" in (tmp_path / "share/man/man1/ottla-apply.1").read_text()
    run("bash", "-n", tmp_path / "share/bash-completion/completions/ottla")
    isolated("ottla=bin/ottla server='bin/ottla server'" + FIRST_RECORD + STOP, tmp_path)


@needs_root
def test_the_debian_package_installs_a_hardened_service_and_a_purge_keeps_its_data(tmp_path):
    # The changes to the system's folders go to memory, and end with the namespace.
    script = f"""
mount -t tmpfs tmpfs .; cd "$PWD"
exec 3<{shlex.quote(str(packaged("*.deb")))}; cat <&3 >ottla.deb
for folder in usr etc var/lib var/log; do
  mkdir -p upper/$folder work/$folder
  mount -t overlay overlay -o lowerdir=/$folder,upperdir=upper/$folder,workdir=work/$folder /$folder
done
mount -t tmpfs tmpfs /run
dpkg --no-triggers --install ottla.deb
unit=/lib/systemd/system/ottla.service
if command -v systemd-analyze; then
  test -z "$(systemd-analyze verify --man=no $unit 2>&1 | grep ottla)"
  systemd-analyze security --offline=true --threshold=20 $unit
fi
ottla=ottla
server="setpriv --reuid=ottla --regid=ottla --clear-groups --no-new-privs $(sed -n 's/^ExecStart=//p' $unit)"
{FIRST_RECORD}{STOP}
dpkg --no-triggers --purge ottla
test ! -e /usr/bin/ottla -a -s /var/lib/ottla/controller/identity
"""
    assert "systemctl enable --now ottla" in isolated(script, tmp_path)


def image():
    """The configuration and the files of the image. Every digest is checked."""
    with tarfile.open(packaged("*.oci.tar")) as layout:

        def blob(descriptor):
            content = layout.extractfile("blobs/" + descriptor["digest"].replace(":", "/")).read()
            assert ("sha256:" + hashlib.sha256(content).hexdigest(), len(content)) == (descriptor["digest"], descriptor["size"])
            return content

        manifest = json.loads(blob(json.load(layout.extractfile("index.json"))["manifests"][0]))
        config, files = json.loads(blob(manifest["config"])), gzip.decompress(blob(manifest["layers"][0]))
    assert config["rootfs"]["diff_ids"] == ["sha256:" + hashlib.sha256(files).hexdigest()]
    return config["config"], files


@needs_root
def test_the_image_serves_clients_outside_its_container_without_arguments_or_root(tmp_path):
    config, files = image()
    with tarfile.open(fileobj=io.BytesIO(files)) as layer:
        assert layer.extractfile("etc/ssl/certs/ca-certificates.crt").read().count(b"BEGIN CERTIFICATE") > 100
    (tmp_path / "layer.tar").write_bytes(files)
    assert config["User"] == "65532:65532"
    # A published port arrives at the container's own address, not at its loopback.
    script = f"""
mkdir -m 755 root; tar --numeric-owner -xpf layer.tar -C root
mkdir root/proc root/dev; mount -t proc proc root/proc; mount --rbind /dev root/dev
ip address add 192.0.2.1/32 dev lo
ottla=root/usr/local/bin/ottla
server="env -i {shlex.join(config["Env"])} $(command -v chroot) --userspec={config["User"]} root {" ".join(config["Entrypoint"] + config["Cmd"])}"
{FIRST_RECORD}
test "$(curl -fsS 192.0.2.1:8081/subjects)" = "[]"
curl -fsS 192.0.2.1:8082/topics | grep greetings
$ottla cluster test --bootstrap 192.0.2.1:9092
{STOP}"""
    assert "localhost:9092" in isolated(script, tmp_path)


def test_every_package_has_the_runbooks_and_the_alert_rules(tmp_path):
    for folder in ["tarball", "chart", "image"]:
        (tmp_path / folder).mkdir()
    run("tar", "-xzf", packaged("*.tar.gz"), "--strip-components=1", cwd=tmp_path / "tarball")
    run("tar", "-xzf", packaged("*.tgz"), "--strip-components=1", cwd=tmp_path / "chart")
    run("dpkg-deb", "--extract", packaged("*.deb"), tmp_path / "debian")
    (tmp_path / "layer.tar").write_bytes(image()[1])
    run("tar", "-xf", "../layer.tar", "usr/share/ottla", cwd=tmp_path / "image")
    manual = "docs/operations/runbooks.md"
    places = {
        "tarball/share/ottla": manual,
        "debian/usr/share/ottla": manual,
        "image/usr/share/ottla": manual,
        "chart/files": "runbooks.md",
    }
    for folder, runbooks in places.items():
        assert (tmp_path / folder / runbooks).read_text() == (ROOT / manual).read_text()
        assert (tmp_path / folder / "alerts.yaml").read_text() == (ROOT / "deploy/monitoring/alerts.yaml").read_text()
    page = tmp_path / "debian/usr/share/ottla" / manual
    linked = re.findall(r"\]\(([\w./-]+\.md)", page.read_text())
    assert linked and all((page.parent / link).exists() for link in linked)


def test_the_dockerfile_compiles_with_the_rust_version_of_the_workspace():
    version = re.search(r'^rust-version = "(.+)"', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)[1]
    before_the_build = (ROOT / "deploy/Dockerfile").read_text().split("RUN cargo")[0]
    assert f"\nFROM rust:{version}-" in before_the_build
    assert "\nENV RUSTUP_TOOLCHAIN=$RUST_VERSION\n" in before_the_build


def test_compose_builds_the_image_once_and_never_pulls_it():
    services = yaml.safe_load((ROOT / "deploy/compose.yaml").read_text())["services"].values()
    nodes = [(service["pull_policy"], "build" in service) for service in services if service["image"] == "ottla:latest"]
    assert nodes == [("build", True)] + [("never", False)] * 5


def test_the_sbom_has_the_crates_of_the_binary_and_none_of_the_tests():
    sbom = json.loads(packaged("*.cdx.json").read_text())
    by_name = {component["name"]: component for component in sbom["components"]}
    assert {"tokio", "openraft", "aws-lc-sys", "ottla-broker"} <= by_name.keys() and "proptest" not in by_name
    assert by_name["tokio"]["hashes"] and all(one["licenses"][0]["expression"] for one in by_name.values())
    known = {component["bom-ref"] for component in sbom["components"]}
    assert {ref for one in sbom["dependencies"] for ref in one["dependsOn"]} == known


@pytest.mark.parametrize("is_secure", [False, True])
def test_compose_has_valid_nodes_that_reach_each_other_and_check_only_themselves(is_secure, tmp_path):
    services, secure = (
        yaml.safe_load((ROOT / "deploy" / name).read_text())["services"] for name in ["compose.yaml", "compose.secure.yaml"]
    )
    run(ROOT / "deploy/make-secrets.sh", tmp_path / "secrets")
    nodes = {name: service for name, service in services.items() if service.get("command") == ["server"]}
    assert len({node["environment"]["OTTLA__NODE__ID"] for node in nodes.values()}) == 6
    for name, node in nodes.items():
        variables = node["environment"] | (secure[name]["environment"] if is_secure else {})
        check_settings({key: value.replace("/secrets", f"{tmp_path}/secrets/node") for key, value in variables.items()}, tmp_path)
        assert node["healthcheck"]["test"] == ["CMD", "ottla", "node", "ready", "--admin=127.0.0.1:9094"]
        assert variables.get("OTTLA__KAFKA__ADVERTISE", f"{name}:9092") == f"{name}:9092"
