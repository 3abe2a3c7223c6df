"""Checks at run time what the type checker cannot know, such as the kind of network that a fault class gets."""

from typing import TypeVar

T = TypeVar("T")


def narrow(value: object, kind: type[T]) -> T:
    if not isinstance(value, kind):
        raise TypeError(f"expected a {kind.__name__}, but got {value!r}")
    return value


def required(value: T | None) -> T:
    if value is None:
        raise TypeError("expected a value, but got None")
    return value
