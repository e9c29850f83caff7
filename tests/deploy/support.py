"""What the tests of the packages and of the chart share."""

import os
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent.parent
TOOLS = ROOT / os.environ.get("OTTLA_TOOLS", ".tools")
CHART = ROOT / "deploy/helm/ottla"
DIST = ROOT / "dist"
BINARY = Path(os.environ.get("OTTLA_BIN", ROOT / "target/release/ottla"))


def run(*command, code=0, timeout=120, **options):
    """Returns the output of a command that ends with this code, or for a failure its errors."""
    words = [str(word) for word in command]
    ended = subprocess.run(words, capture_output=True, text=True, timeout=timeout, check=False, **options)
    assert ended.returncode == code, f"{' '.join(words)}: exit {ended.returncode}\n{ended.stdout}{ended.stderr}"
    return ended.stdout if code == 0 else ended.stderr


def packaged(pattern):
    found = list(DIST.glob(pattern))
    assert len(found) == 1, f"dist/{pattern} matches {found}: run `make dist`"
    return found[0]


def check_settings(variables, folder):
    """Validates a node's variables with the binary. Its store is never asked, and has keys and a loopback address."""
    variables = {name: value for name, value in variables.items() if name.startswith("OTTLA__")}
    variables |= {
        "OTTLA__OBJECT_STORE__URL": "s3://records",
        "OTTLA__OBJECT_STORE__ENDPOINT": "http://127.0.0.1:9",
        "OTTLA__OBJECT_STORE__ALLOW_HTTP": "true",
        "OTTLA__OBJECT_STORE__ACCESS_KEY_ID": "test",
        "OTTLA__OBJECT_STORE__SECRET_ACCESS_KEY": "testtest",
        "OTTLA__NODE__DATA_DIR": str(folder / "data"),
    }
    ended = subprocess.run([BINARY, "config", "check"], env=variables, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr
    assert "will refuse the certificate" not in ended.stderr + ended.stdout


def issue_certificate(folder, names):
    """Writes ca.crt, tls.crt and tls.key, as cert-manager would for these subject alternative names."""
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "90"]
    run("openssl", "req", "-x509", *key, "-subj", "/CN=CA", "-keyout", "ca.key", "-out", "ca.crt", cwd=folder)
    extensions = ["basicConstraints=CA:FALSE", "extendedKeyUsage=serverAuth", "subjectAltName=" + ",".join(names)]
    signed = ["-CA", "ca.crt", "-CAkey", "ca.key", *(f"-addext={one}" for one in extensions)]
    run("openssl", "req", "-x509", *key, *signed, "-subj", "/CN=ottla", "-keyout", "tls.key", "-out", "tls.crt", cwd=folder)


def certified_names(certificate):
    spec = certificate["spec"]
    return [f"DNS:{name}" for name in spec["dnsNames"]] + [f"IP:{address}" for address in spec.get("ipAddresses", [])]
