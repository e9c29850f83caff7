"""The two comparisons name a planted removal, and pass an addition."""

from pathlib import Path

import pytest
from c_header import errors
from compare import breaks, grouped, parsed, text_of

RELEASED = ["open\turl is argument 1", "open\trequires url", "open\ttimeout is a keyword", "close\treturns None"]

HEADER = """#include <stdint.h>
typedef uint64_t ottla_call;
enum { OTTLA_OK = 0, /* A comment; with a semicolon. */ OTTLA_BUSY = 6 };
typedef struct { int64_t offset; int64_t timestamp; } ottla_record;
typedef struct { int64_t error; const char *message; } ottla_result;
#define OTTLA_RECORD_INIT {-1, 0}
ottla_call ottla_open(const char *url);
"""


@pytest.mark.parametrize(
    ("removed", "added", "expected"),
    [
        ([], ["open\tserve is a keyword", "connect\trequires address"], []),
        (["open\trequires url"], [], []),
        (["close\treturns None"], [], ["close is missing"]),
        (["open\ttimeout is a keyword"], [], ["open has lost: timeout is a keyword"]),
        ([], ["open\trequires timeout"], ["open now requires timeout"]),
    ],
)
def test_facts_may_only_be_added(removed, added, expected):
    present = [line for line in RELEASED if line not in removed] + added
    assert breaks(parsed(text_of(grouped(RELEASED))), grouped(present)) == expected


def errors_of(folder: Path, header: str, library: str = "long ottla_open(void) { return 0; }") -> str:
    (folder / "ottla.h").write_text(header)
    (folder / "library.c").write_text(library)
    return errors(HEADER, folder, [str(folder / "library.c")])


def test_a_header_may_grow(tmp_path):
    assert errors_of(tmp_path, HEADER.replace("*message;", "*message; int64_t more;") + "void ottla_more(void);") == ""


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        ("ottla_open", "ottla_start", "ottla_open"),
        ("*url", "*url, int64_t flags", "the prototype of ottla_open"),
        ("uint64_t ottla_call", "uint32_t ottla_call", "the type ottla_call"),
        ("= 6", "= 7", "the value of OTTLA_BUSY"),
        ("timestamp;", "timestamp; int64_t more;", "the size of ottla_record"),
        ("int64_t error;", "int64_t more; int64_t error;", "the place of ottla_result.error"),
        ("int64_t offset", "double offset", "the type of ottla_record.offset"),
        ("{-1, 0}", "{0, 0}", "the value of OTTLA_RECORD_INIT"),
    ],
)
def test_a_change_of_the_header_is_named(tmp_path, old, new, named):
    assert named in errors_of(tmp_path, HEADER.replace(old, new))


def test_a_function_that_the_library_lacks_is_named(tmp_path):
    assert "ottla_open" in errors_of(tmp_path, HEADER, library="int other;")
