"""Prints the public items of the installed Python package, for compare.py."""

import enum
import importlib.metadata
import inspect
import types
import typing
from collections.abc import Iterator

import ottla
import ottla.pytest_plugin

Fact = tuple[str, str]

# Programs use these without naming them.
PROTOCOL_METHODS = {"__enter__", "__exit__", "__iter__", "__next__"}


def members_of(annotation: object) -> list[str]:
    """The alternatives of a type. Their names depend neither on private modules nor on the version of Python."""
    origin = typing.get_origin(annotation)
    arguments = typing.get_args(annotation)
    if origin in (typing.Union, types.UnionType):
        return sorted(member for argument in arguments for member in members_of(argument))
    if origin is typing.Literal:
        return sorted(map(repr, arguments))
    if origin is not None:
        return [f"{origin.__name__}[{', '.join(map(name_of, arguments))}]"]
    return ["None" if annotation in (None, types.NoneType) else getattr(annotation, "__name__", repr(annotation))]


def name_of(annotation: object) -> str:
    return " | ".join(members_of(annotation))


def call_facts(item: str, function: typing.Any) -> Iterator[Fact]:
    signature = inspect.signature(function)
    hints = typing.get_type_hints(function)
    parameters = [parameter for parameter in signature.parameters.values() if parameter.name not in ("self", "_cls")]
    for position, parameter in enumerate(parameters):
        name = parameter.name
        if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            continue
        if parameter.kind != parameter.KEYWORD_ONLY:
            yield item, f"{name} is argument {position + 1}"
        if parameter.kind != parameter.POSITIONAL_ONLY:
            yield item, f"{name} is a keyword"
        yield item, f"requires {name}" if parameter.default is parameter.empty else f"{name} defaults to {parameter.default!r}"
        yield from ((item, f"{name} accepts {member}") for member in members_of(hints.get(name, typing.Any)))
    if "return" in hints:
        yield item, f"returns {name_of(hints['return'])}"


def class_facts(item: str, kind: type) -> Iterator[Fact]:
    own = [base for base in kind.__mro__ if base.__module__.startswith("ottla")]
    for base in kind.__mro__[1:]:
        is_standard = base.__module__ == "builtins" and base is not object
        if is_standard or base.__name__ in ottla.__all__:
            yield item, f"extends {base.__name__}"
    if issubclass(kind, enum.Enum):
        yield from ((item, f"{member.name} = {member.value}") for member in kind)
        return
    hints = typing.get_type_hints(kind)
    yield from ((item, f"has {name}: {name_of(hint)}") for name, hint in hints.items() if not name.startswith("_"))
    for name in {name for base in own for name in vars(base)} - hints.keys():
        if name in PROTOCOL_METHODS or not name.startswith("_"):
            yield item, f"has {name}"
            if callable(member := getattr(kind, name)):
                yield from call_facts(f"{item}.{name}", member)
    # The other handles come from an instance.
    if kind is ottla.Broker or not (hasattr(kind, "close") or issubclass(kind, BaseException)):
        constructor = kind.__new__ if issubclass(kind, tuple) else kind.__init__
        if inspect.isfunction(constructor):
            yield from call_facts(f"{item}()", constructor)


def facts() -> Iterator[Fact]:
    for name in ottla.__all__:
        member = getattr(ottla, name)
        yield f"ottla.{name}", "is a class" if inspect.isclass(member) else "is a function"
        yield from (class_facts if inspect.isclass(member) else call_facts)(f"ottla.{name}", member)
    with ottla.open("memory:") as instance:
        yield from (("ottla.Ottla", f"has {name}") for name in dir(instance) if not name.startswith("_"))
    for entry in importlib.metadata.distribution("ottla").entry_points:
        yield "entry points", f"{entry.group}: {entry.name} = {entry.value}"
    yield from (("ottla.pytest_plugin", f"has {name}") for name in dir(ottla.pytest_plugin) if name.startswith("ottla_"))


if __name__ == "__main__":
    for fact in facts():
        print(*fact, sep="\t")
