"""Checks the C library against the header of each release: `c_header.py INCLUDE_FOLDER LINKER_FLAG...`.

Each declaration of a released header becomes an assertion in a program. The compiler judges the present header, and the
linker finds each function in the library.
"""

import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from compare import released_files

# Only the library allocates this struct, so it may get further fields at its end.
GROWING = "ottla_result"

PRELUDE = """#include <assert.h>
#include <ottla.h>
#include <stddef.h>
#include <string.h>
#define SAME_TYPE(a, b) __builtin_types_compatible_p(__typeof__(a), __typeof__(b))
"""


def struct_checks(name: str, body: str) -> Iterator[str]:
    old = f"struct released_{name}"
    yield f"{old} {{ {body} }};"
    yield f'_Static_assert(sizeof({name}) {">=" if name == GROWING else "=="} sizeof({old}), "the size of {name}");'
    for field in re.findall(r"(\w+);", body):
        yield f'_Static_assert(offsetof({name}, {field}) == offsetof({old}, {field}), "the place of {name}.{field}");'
        yield f'_Static_assert(SAME_TYPE((({name} *)0)->{field}, (({old} *)0)->{field}), "the type of {name}.{field}");'


def checks(declaration: str) -> Iterator[str]:
    if match := re.fullmatch(r"typedef struct \{(.*)\} (\w+)", declaration):
        yield from struct_checks(match[2], match[1])
    elif match := re.fullmatch(r"typedef ([^{]+) (\w+)", declaration):
        yield f'_Static_assert(SAME_TYPE({match[2]}, {match[1]}), "the type {match[2]}");'
    elif match := re.fullmatch(r"enum \{(.*)\}", declaration):
        for constant in match[1].split(","):
            name, value = constant.replace(" ", "").split("=")
            yield f'_Static_assert({name} == {value}, "the value of {name}");'
    elif match := re.fullmatch(r"(.+?)(ottla_\w+)(\(.*\))", declaration):
        result, name, parameters = match.groups()
        yield f"{result}(*released_{name}){parameters} = {name};"
        yield f'_Static_assert(SAME_TYPE(&{name}, released_{name}), "the prototype of {name}");'
    else:
        raise ValueError(f"no check for this declaration: {declaration}")


def initializer_check(name: str, value: str) -> str:
    """Each macro with a value is an initializer: OTTLA_RECORD_INIT is that of ottla_record."""
    struct = name.removesuffix("_INIT").lower()
    values = f"static const {struct} present = {name}, released = {value};"
    return f'{{ {values} assert(!memcmp(&present, &released, sizeof present) && "the value of {name}"); }}'


def program(header: str) -> str:
    """The source of a program that compiles, links and succeeds if the library has everything of this header."""
    text = re.sub(r"/\*.*?\*/|#ifdef __cplusplus.*?#endif", "", header, flags=re.DOTALL)
    macros = re.findall(r"^#define (\w+) (.+)", text, flags=re.MULTILINE)
    initializers = [initializer_check(name, value) for name, value in macros]
    text = " ".join(re.sub(r"^#.*", "", text, flags=re.MULTILINE).split())
    # A semicolon within braces ends a field, not a declaration.
    declarations = re.findall(r"((?:[^;{]|\{[^}]*\})+);", text)
    lines = [line for declaration in declarations for line in checks(declaration.strip())]
    return PRELUDE + "\n".join([*lines, "int main(void) {", *initializers, "}", ""])


def errors(header: str, include: Path, linker_flags: list[str]) -> str:
    """The output of the step that fails, or an empty text."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "released.c").write_text(program(header))
        compiler = ["cc", "-std=c11", f"-I{include}", f"{folder}/released.c", "-o", f"{folder}/released", *linker_flags]
        for command in (compiler, [f"{folder}/released"]):
            ended = subprocess.run(command, capture_output=True, text=True, check=False)
            if ended.returncode != 0:
                return f"{ended.stderr}{command[0]} has ended with {ended.returncode}"
    return ""


def main() -> None:
    include = Path(sys.argv[1])
    for path in released_files("ottla.h", (include / "ottla.h").read_text()):
        if found := errors(path.read_text(), include, sys.argv[2:]):
            sys.exit(f"these changes break programs that were written against {path}:\n{found}")


if __name__ == "__main__":
    main()
