"""Record number `index` of `seed`, and the line by which readers compare it.

The same function exists in every driver; tests/src/records.rs says what it must be.
"""

import hashlib
import itertools
import json
import os
import time

ALPHABET = b"abcdefghijklmnopqrstuvwxyz234567"
MASK = (1 << 64) - 1
# The value of each record of a load.
LOAD_VALUE = bytes(1024)


def text(state, length):
    out = bytearray()
    for _ in range(length):
        state = (state * 6364136223846793005 + 1442695040888963407) & MASK
        out.append(ALPHABET[state >> 59])
    return bytes(out)


def record(seed, index):
    """(key or None, value or None, [(name, value)], timestamp in ms)"""
    state = (seed * 1_000_003 + index) & MASK
    key = None if index % 13 == 0 else b"k%d-%d" % (seed, index)
    value = None if index % 97 == 0 and index % 13 != 0 else text(state, 1 + index * 7 % 400)
    headers = [] if index % 5 == 0 else [("seed", b"%d" % seed), ("index", b"%d" % index)]
    return key, value, headers, 1_700_000_000_000 + seed * 1000 + index * 7


def line(partition, offset, timestamp, key, value, headers):
    fields = [
        b"%d" % partition,
        b"%d" % offset,
        b"%d" % timestamp,
        b"-" if key is None else key,
        b"-" if value is None else value,
        b",".join(name.encode() + b"=" + (v or b"") for name, v in headers or []),
    ]
    return b"\t".join(fields) + b"\n"


def ends(lines):
    """Per partition, the offset behind the last of these lines."""
    found = {}
    for partition, offset in lines:
        found[partition] = max(found.get(partition, 0), offset + 1)
    return found


def report(lines):
    """Prints what was read. `lines` maps (partition, offset) to its line."""
    ranges = {}
    for partition, offset in sorted(lines):
        first, _ = ranges.get(partition, (offset, offset))
        ranges[partition] = (first, offset + 1)
    digest = hashlib.sha256(b"".join(lines[at] for at in sorted(lines))).hexdigest()
    shown = ",".join(f"{p}:{a}-{b}" for p, (a, b) in sorted(ranges.items()))
    print(f"count={len(lines)} ranges={shown} sha256={digest}")


def pause(a):
    """The seconds to wait after a record."""
    return 0 if os.path.exists(a.pause_until) else a.pause / 1000


def load_waits(a):
    """The seconds to wait before each record of a load. A late record does not delay the next ones."""
    begin = time.monotonic()
    for index in itertools.count():
        yield max(0, begin + index * a.pause / 1000 - time.monotonic()) if a.pause else 0


def transaction_ends():
    """For each batch of a copy, whether each of its transactions commits."""
    return itertools.cycle([[True], [True], [True], [False, True]])


def until(holds):
    """Repeats a look at something that changes: another broker may not know it yet."""
    deadline = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < deadline, "a change is not seen"
        time.sleep(0.05)


def arguments():
    import argparse

    parser = argparse.ArgumentParser()
    parser.add_argument("mode", choices=["produce", "consume", "group", "admin", "load", "copy", "share"])
    parser.add_argument("--bootstrap", required=True)
    parser.add_argument("--topic", required=True)
    parser.add_argument("--partitions", type=int, required=True)
    parser.add_argument("--count", type=int, required=True)
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--codec", default="none")
    parser.add_argument("--idempotent", default="false")
    parser.add_argument("--pause", type=int, default=0)
    parser.add_argument("--pause-until", default="")
    parser.add_argument("--retries", help="no effect: these drivers have the libraries' defaults")
    parser.add_argument("--group", default="")
    parser.add_argument("--rack", default="")
    parser.add_argument("--settings", default="")
    parser.add_argument("--login", type=argparse.FileType(), default=[])
    arguments = parser.parse_args()
    arguments.login = dict(line.rstrip("\n").split("=", 1) for line in arguments.login)
    arguments.idempotent = arguments.idempotent == "true"
    settings = (setting.split("=") for setting in arguments.settings.split())
    arguments.settings = {name: json.loads(value) for name, value in settings}
    return arguments
