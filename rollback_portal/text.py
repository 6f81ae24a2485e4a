"""Lists and plurals in messages, for the apps, the adapters, the runner and the CLI."""

from __future__ import annotations

from collections.abc import Iterable


def join_names(names: Iterable[str], conjunction: str = "and", *, limit: int | None = None) -> str:
    """Join names into a natural-language list: "a, b and c", or with a `limit` of 2, "a, b and 1 more"."""
    names = list(names)
    if limit is not None and len(names) > limit:
        names = [*names[:limit], f"{len(names) - limit} more"]
    if len(names) < 2:
        return "".join(names)
    return f"{', '.join(names[:-1])} {conjunction} {names[-1]}"


def pluralise(count: float, singular: str, plural: str = "") -> str:
    """Return the form that agrees with `count`. The plural defaults to the singular with an "s"."""
    return singular if count == 1 else plural or f"{singular}s"


def format_count(count: int, singular: str, plural: str = "") -> str:
    """Return the count and its noun: "1 step" or "7 steps"."""
    return f"{count} {pluralise(count, singular, plural)}"


def shorten_message(message: str, max_length: int) -> str:
    """Shorten a message by cutting its middle. The last sentence stays, because it says what state was left behind.

    The end takes at most two thirds of `max_length`.
    """
    if len(message) <= max_length:
        return message
    last_sentence = message.rpartition(". ")[2]
    end = f"… {last_sentence[-(max_length * 2 // 3) :]}"
    return message[: max_length - len(end)].rstrip() + end
