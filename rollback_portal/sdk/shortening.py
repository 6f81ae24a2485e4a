"""Shortens chat, SMS and push messages to their receiver's limit."""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from rollback_portal.sdk.contract import ActionCall, Provider, ValueFormat

# Messages introduce data loss with these labels: a statement is one line, and a notice runs to the message's link.
LOSS_STATEMENT_LABEL = "Data loss"
LOSS_NOTICE_LABEL = "Data loss notice"
LONG_LOSS_NOTICE = f"{LOSS_STATEMENT_LABEL}: The notice is too long for this message. Read it on the incident's page."
MIN_OPENING_LENGTH = 40  # of the text before a notice, so that readers know what it is about
_LOSS_RE = re.compile(rf"^{LOSS_STATEMENT_LABEL}: .*|^{LOSS_NOTICE_LABEL}: (?s:.*?)(?=\n+https?://\S+\Z|\Z)", re.M)
_LINK_RE = re.compile(r"https?://\S+")
_BREAK_RE = re.compile(r"\n|(?<=[.!?]) ")  # before a line or a sentence


def format_loss_statement(text: str) -> str:
    """Return the line of a message that states a loss, which `shorten_text` never cuts."""
    return f"{LOSS_STATEMENT_LABEL}: {' '.join(text.split())}"


def has_loss_notice(text: str) -> bool:
    return bool(_LOSS_RE.search(text))


def shorten_text(text: str, max_length: int, measure: Callable[[str], int] = len) -> str:
    """Return the text, with “…” in place of its middle if it is too long. `measure` gives a text's size as it is sent.

    The last link stays. A notice of data loss stays whole or, if it cannot fit, is replaced by `LONG_LOSS_NOTICE`.
    """
    if measure(text) <= max_length:
        return text
    notices = list(_LOSS_RE.finditer(text))
    if not notices:
        return _cut_middle(text, max_length, measure)
    before = "\n".join(filter(None, (part.strip() for part in _LOSS_RE.split(text[: notices[-1].start()]))))
    after = text[notices[-1].end() :].strip()
    link = "".join(_LINK_RE.findall(f"{before}\n{after}")[-1:])
    link_size = measure(f"… {link} ") if link else 0
    min_before = min(measure(before), MIN_OPENING_LENGTH + (0 if link in after else link_size))
    min_after = min(measure(after), measure("…") + (link_size if link in after else 0))
    for notice in ("\n".join(match[0] for match in notices), LONG_LOSS_NOTICE):
        room = max_length - measure(f"\n{notice}\n")
        if (spare := room - min_before - min_after) >= 0:
            ending = _cut_middle(after, max(min_after + spare // 2, room - measure(before)), measure)
            return "\n".join(filter(None, [_cut_middle(before, room - measure(ending), measure), notice, ending]))
    return _cut_middle(f"{LONG_LOSS_NOTICE} {link}".strip(), max_length, measure)


def _cut_middle(text: str, max_length: int, measure: Callable[[str], int]) -> str:
    """Keep the last link, and the last lines and sentences up to half of the limit, as they say what to do."""
    if measure(text) <= max_length:
        return text
    breaks = [*(match.start() for match in _BREAK_RE.finditer(text)), len(text)]
    tail_start = breaks[bisect_left(breaks, True, key=lambda start: measure(text[start:]) <= max_length // 2)]
    tail = text[tail_start:]
    links = list(_LINK_RE.finditer(text))

    def cut_before(ending: str) -> str:
        ends = range(1, min(tail_start, max_length) + 1)
        end = bisect_right(ends, max_length, key=lambda end: measure(text[:end] + ending))
        end = next((link.start() for link in links if 0 < link.start() < end < link.end()), end)
        return text[:end] + ending

    shortened = cut_before(f"…{tail}")
    if links and links[-1][0] not in shortened:
        for ending in (f"… {links[-1][0]}{tail}", f"… {links[-1][0]}"):
            if measure(ending) < max_length:
                return cut_before(ending)
    return shortened


def fit_message(provider: Provider, call: ActionCall) -> ActionCall:
    """Return the call with its `MESSAGE` parameters as long as the provider accepts.

    A call that is valid, or invalid for another reason than their length, is returned unchanged.
    """
    if not provider.validate_action(call):
        return call
    declared = [
        parameter for action in provider.actions if action.name == call.action for parameter in action.parameters
    ]
    names = [parameter.name for parameter in declared if parameter.value_format is ValueFormat.MESSAGE]
    texts = {name: call.parameters[name] for name in names if call.parameters.get(name)}
    fitted = replace(call, parameters={**call.parameters, **{name: _shorten(texts[name], 1) for name in texts}})
    if provider.validate_action(fitted):
        return call
    for name in sorted(texts, key=lambda name: len(str(texts[name]))):  # the longest gets the space that is left
        fitted = _extend(provider, fitted, name, texts[name])
    return fitted


def _extend(provider: Provider, call: ActionCall, name: str, value: object) -> ActionCall:
    """Return the call with as much of `value` in the parameter as the provider accepts."""

    def build(length: int) -> ActionCall:
        return replace(call, parameters={**call.parameters, name: _shorten(value, length)})

    lengths = range(1, len(str(value)) + 1)
    return build(bisect_left(lengths, True, key=lambda length: bool(provider.validate_action(build(length)))))


def _shorten(value: object, max_length: int) -> Any:
    if isinstance(value, list):
        return [_shorten(item, max_length) for item in value]
    return shorten_text(value, max_length) if isinstance(value, str) else value
