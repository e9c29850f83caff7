#!/usr/bin/env python3
"""Generates the chart's values.schema.json, its list of secret settings and its page of values.

With --check, fails if one is stale. The sources are ottla/values.yaml, definitions.json, and the reference page of Ottla's settings.
"""

import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Schema = dict[str, Any]

HERE = Path(__file__).resolve().parent
REFERENCE = HERE.parent.parent / "docs/reference"
TYPES = {bool: "boolean", int: "integer", str: "string", list: "array", dict: "object"}

# Values that a released chart lacks. `helm upgrade --reuse-values` does not add their defaults.
OPTIONAL = {
    "aliases",
    "allowRenderedPrune",
    "brokers.minReadySeconds",
    "controllers.allowShrink",
    "controllers.minReadySeconds",
    "controllers.zoneSpread",
    "controllers.zones",
    "dashboards",
    "external.allowPlaintext",
    "external.issuerRef",
    "external.namespace",
    "external.tlsSecret",
    "icebergCatalog",
    "namespaces",
    "pipelines",
    "prometheusRule",
    "restApi",
    "schemaRegistry",
    "schemas",
    "serviceMonitor.topicsAndGroups",
}

# The forms of the settings with a simple type. A node checks the rest when it starts.
SETTING_TYPES: dict[str, Schema] = {
    "true or false": {"enum": [True, False, "true", "false"]},
    "integer": {"type": ["integer", "string"], "pattern": "^[0-9][0-9_e]*$"},
    "size": {"type": ["integer", "string"], "pattern": "^[0-9][0-9_.e]* ?([kKmMgGtT]i?)?[bB]?$"},
    "duration": {"type": ["integer", "string"], "maximum": 0, "pattern": "^(0|P[0-9A-Z.]+|([0-9.]+ ?[a-z]+ ?)+)$"},
}


def closed_map() -> Schema:
    return {"type": "object", "additionalProperties": False, "properties": {}}


def schema_of_values() -> Schema:
    root = closed_map()
    parents, section = [root], ""
    comments: list[str] = []
    for line in (HERE / "ottla/values.yaml").read_text().splitlines():
        text = line.strip()
        if not text or text.startswith("#"):
            comments = [*comments, text[2:]] if text else []
            continue
        key, value = text.split(":", 1)
        del parents[(len(line) - len(line.lstrip())) // 2 + 1 :]
        schema = schema_of_value(key, json.loads(value), comments) if value else closed_map()
        parents[-1]["properties"][key] = schema
        # Helm removes a key whose value is null.
        section = key if len(parents) == 1 else section
        if not OPTIONAL & {section, f"{section}.{key}"}:
            parents[-1].setdefault("required", []).append(key)
        parents.append(schema)
        comments = []
    # Helm passes this to a chart that is another one's dependency, and that chart may switch it by `enabled`.
    root["properties"] |= {"global": {"type": "object"}, "enabled": {"type": "boolean"}}
    return root


def schema_of_value(key: str, default: object, comments: list[str]) -> Schema:
    description = " ".join(line for line in comments if not line.startswith("@schema"))
    if not description:
        sys.exit(f"values.yaml: {key} needs a comment")
    constraints = "".join(line.removeprefix("@schema") for line in comments if line.startswith("@schema"))
    return {"type": TYPES[type(default)], "description": description, "default": default} | dict(
        json.loads(constraints or "{}")
    )


def schema_of_settings() -> Schema:
    """Every section and key. A secret can only name its file, and the templates say so."""
    sections = closed_map()
    value = {"type": ["string", "number", "boolean", "array"], "items": {"$ref": "#/definitions/scalar"}}
    keys: Schema = {}
    for line in (REFERENCE / "config.md").read_text().splitlines():
        if section := re.fullmatch(r"## \[(\w+)\]", line):
            keys = sections["properties"].setdefault(section[1], closed_map())["properties"]
        elif row := re.match(r"\| `(\w+)` \| ([^|]+) \|", line):
            for name in [row[1], f"{row[1]}_file"] if row[2] == "secret" else [row[1]]:
                choices = re.findall("`(\\w+)`", row[2])
                kind = row[2] if row[2] in SETTING_TYPES else "setting"
                keys[name] = {"enum": choices} if choices else {"$ref": f"#/definitions/{kind.replace(' ', '-')}"}
            if row[2] == "secret":
                keys[row[1]]["writeOnly"] = True
    return {"setting": value, "settings": sections} | {
        kind.replace(" ", "-"): {"allOf": [{"$ref": "#/definitions/scalar"}, more]}
        for kind, more in SETTING_TYPES.items()
    }


def secret_settings(sections: Schema) -> list[str]:
    """The settings that must not reach a ConfigMap."""
    return [
        f"{section}.{key}"
        for section, schema in sections["properties"].items()
        for key, setting in schema["properties"].items()
        if setting.get("writeOnly")
    ]


def rows(schema: Schema, path: str, definitions: Schema) -> Iterator[str]:
    if "description" in schema:
        default = f"`{json.dumps(schema['default'])}`" if "default" in schema else ""
        choices = " One of " + ", ".join(f"`{one}`" for one in schema["enum"]) + "." if "enum" in schema else ""
        yield f"| `{path}` | {default} | {schema['description']}{choices} |\n"
    for key, child in schema.get("properties", {}).items():
        yield from rows(child, f"{path}.{key}".lstrip("."), definitions)
    if reference := schema.get("items", {}).get("$ref"):
        yield from rows(definitions[reference.split("/")[-1]], f"{path}[]", definitions)


def main() -> None:
    schema = schema_of_values()
    definitions = json.loads((HERE / "definitions.json").read_text()) | schema_of_settings()
    page = (
        "# Helm values\n\n<!-- Generated: deploy/helm/generate.py -->\n\n"
        "The chart in `deploy/helm/ottla` refuses unknown keys. [Kubernetes](../operations/kubernetes.md) has the guide.\n\n"
        "| Value | Default | Meaning |\n| --- | --- | --- |\n" + "".join(rows(schema, "", definitions))
    )
    whole = {"$schema": "http://json-schema.org/draft-07/schema#"} | schema | {"definitions": definitions}
    secrets = secret_settings(definitions["settings"])
    files = {
        HERE / "ottla/values.schema.json": json.dumps(whole, indent=1) + "\n",
        HERE / "ottla/files/secret-settings.json": json.dumps(secrets, indent=1) + "\n",
        REFERENCE / "helm-values.md": page,
    }
    for path, text in files.items():
        if sys.argv[1:] != ["--check"]:
            path.write_text(text)
        elif not path.exists() or path.read_text() != text:
            sys.exit(f"{path.name} is stale: run deploy/helm/generate.py")


if __name__ == "__main__":
    main()
