"""Compares the public items of a package with those of each release: `compare.py NAME < FACTS`.

A line of the input is an item, a tab, and a fact about that item. Every released fact must still hold. A fact that begins
with "requires " works the other way round: a released item may lose it, but not gain it.
"""

import os
import sys
from pathlib import Path

FIXTURES = Path(__file__).resolve().parents[2] / "fixtures/interfaces"
REQUIRES = "requires "

Facts = dict[str, set[str]]


def released_files(name: str, present: str) -> list[Path]:
    """The file of this name in each release that has it. First saves it for the release that OTTLA_SAVE_INTERFACES names."""
    if release := os.environ.get("OTTLA_SAVE_INTERFACES"):
        path = FIXTURES / release / "bindings" / name
        if not path.exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(present)
    paths = sorted(FIXTURES.glob(f"*/bindings/{name}"))
    if not paths:
        sys.exit(f"no release in {FIXTURES} has {name}")
    return paths


def grouped(lines: list[str]) -> Facts:
    facts: Facts = {}
    for line in lines:
        item, fact = line.split("\t")
        facts.setdefault(item, set()).add(fact)
    return facts


def text_of(facts: Facts) -> str:
    """Each item on a line, with its facts indented below it."""
    return "".join(f"{item}\n" + "".join(f"  {fact}\n" for fact in sorted(facts[item])) for item in sorted(facts))


def parsed(text: str) -> Facts:
    facts: Facts = {}
    item = ""
    for line in text.splitlines():
        if line.startswith("  "):
            facts[item].add(line[2:])
        else:
            item = line
            facts[item] = set()
    return facts


def breaks(released: Facts, present: Facts) -> list[str]:
    found = []
    for item, facts in sorted(released.items()):
        if item not in present:
            found.append(f"{item} is missing")
            continue
        found += [f"{item} has lost: {fact}" for fact in sorted(facts - present[item]) if not fact.startswith(REQUIRES)]
        found += [f"{item} now {fact}" for fact in sorted(present[item] - facts) if fact.startswith(REQUIRES)]
    return found


def main() -> None:
    present = grouped(sys.stdin.read().splitlines())
    if not present:
        sys.exit("compare.py: the input has no facts")
    paths = released_files(f"{sys.argv[1]}.txt", text_of(present))
    found = [f"{path}: {line}" for path in paths for line in breaks(parsed(path.read_text()), present)]
    if found:
        sys.exit("\n".join(["these changes break programs of users:", *found]))


if __name__ == "__main__":
    main()
