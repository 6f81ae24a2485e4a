"""Writes the instructions with which a person performs a planned action or check. Sends no request."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise
from typing import Any, NamedTuple

from apps.playbooks.definition import PLACEHOLDER_LABELS, describe_unset, format_value, is_blank, iter_names, substitute
from apps.playbooks.printing import PrintedConnection, fence_code, format_fallbacks
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.planning.availability import call_adapter
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, ManualProcedure, Provider, Risk, ValueFormat
from rollback_portal.sdk.outcomes import sanitise_url

# Inline markup, or what starts a list, heading, quote or code block if the value begins a line.
MARKUP_RE = re.compile(r"[\r\n`]|\*\*|\]\(|^ *(?:(?:[-+*]|#+|\d+[.)])\s|>|~~~|\t| {4})")
CODE_RE = re.compile(r"(```|~~~|`).*?\1", re.DOTALL)
CODE_ESCAPE_RE = re.compile(r"[\r\n`]|\]\(|~~~")  # inside code, a glob or a cron expression is harmless
COMMIT_NAMES = ("release.commit", "previous.commit", "target.commit")


class Instructions(NamedTuple):
    markdown: str
    url: str  # the provider's page, or ""


@dataclass
class LiteralValues:
    """Parameter and placeholder values that are shown in code blocks after the instructions.

    A value can come from an input or an alert's title, so it must not add a step, a command or a link.
    """

    values: list[str] = field(default_factory=list)

    def extract(self, value: object, markup: re.Pattern[str] = MARKUP_RE) -> Any:
        """Return `value` with a reference in place of each string that Markdown would interpret."""
        if isinstance(value, Mapping):
            return {self.extract(key, markup): self.extract(item, markup) for key, item in value.items()}
        if isinstance(value, list | tuple):
            return [self.extract(item, markup) for item in value]
        if not isinstance(value, str) or not markup.search(value):
            return value
        if value not in self.values:
            self.values.append(value)
        return f"<value {self.values.index(value) + 1}, below>"

    def format_blocks(self) -> list[str]:
        return [f"Value {number}:\n\n{fence_code(value)}" for number, value in enumerate(self.values, start=1)]


def render_instructions(template: str, values: Mapping[str, object]) -> str:
    """Fill in a manual step. Only the template was reviewed, so a value must not become Markdown.

    Code is a command, so it gets times in UTC, and an empty value stays empty there.
    """
    literals = LiteralValues()
    boundaries = [0, *(index for match in CODE_RE.finditer(template) for index in match.span()), len(template)]
    text = ""
    for index, (start, end) in enumerate(pairwise(boundaries)):
        part, is_code = template[start:end], index % 2
        value_format, markup = (ValueFormat.ARGUMENT, CODE_ESCAPE_RE) if is_code else (ValueFormat.TEXT, MARKUP_RE)
        texts = {}
        for name in iter_names(part):
            value = values.get(name)
            if is_blank(value) and name in COMMIT_NAMES:  # an empty commit would change a command's meaning
                value = f"<{PLACEHOLDER_LABELS[name]}>"
            elif value is None or (is_blank(value) and not is_code):
                value = describe_unset(name)
            texts[name] = format_value(literals.extract(value, markup), value_format)
        text += substitute(part, texts, value_format)
    return "\n\n".join([text, *literals.format_blocks()])


def build_action_instructions(step: PlannedStep, access: ConnectionConfig) -> Instructions:
    """Return the adapter's procedure for every part, or else the action's fallback from the printed runbook."""
    spec, provider = step.spec, step.provider
    if step.is_manual_action and "commit_from" in spec:  # the adapter's procedure needs the build's reference
        text = (
            f"Make the commit from step {spec['commit_from']} live in {provider.name}. If it is already built, promote "
            "that build. Otherwise lift the rollback's hold or turn automatic deployments back on, and deploy it."
        )
        return Instructions(text, "")
    literals = LiteralValues()
    parameters = literals.extract(spec.get("preview", spec["parameters"]))  # a message's parameters are a template
    calls = [ActionCall(spec["action"], parameters, literals.extract(part)) for part in step.parts]
    procedures = [_get_procedure(provider, access, call) for call in calls]
    if all(procedure.instructions for procedure in procedures):
        paragraphs = [_format_procedures(procedures)]
    else:
        connection = PrintedConnection(provider.name, spec["role"], spec["provider"], access.settings)
        paragraphs = format_fallbacks(f"{spec['role']}.{spec['action']}", parameters, [connection])
    if spec["risk"] == Risk.DESTRUCTIVE:
        paragraphs.insert(0, "**The portal takes no safety copy in this step. Check that you have one first.**")
    url = procedures[0].url or call_adapter(provider, partial(provider.link, access, calls[0]))
    return _join_with_link([*paragraphs, *literals.format_blocks()], provider, url)


def build_check_instructions(step: PlannedStep, access: ConnectionConfig) -> Instructions:
    literals = LiteralValues()
    call = replace(step.check_call, parameters=literals.extract(step.check_call.parameters))
    procedure = _get_procedure(step.provider, access, call)
    paragraphs = [
        _format_procedures([procedure]) or f"In {step.provider.name}, confirm the expected result.",
        *literals.format_blocks(),
        "Mark the step as done only if the result is as expected. Otherwise, cancel the run.",
    ]
    return _join_with_link(paragraphs, step.provider, procedure.url)


def _get_procedure(provider: Provider, access: ConnectionConfig, call: ActionCall) -> ManualProcedure:
    return call_adapter(provider, partial(provider.get_manual_procedure, access, call)) or ManualProcedure(())


def _format_procedures(procedures: Sequence[ManualProcedure]) -> str:
    lines = [line for instructions in dict.fromkeys(item.instructions for item in procedures) for line in instructions]
    return "\n".join(f"{number}. {line}" for number, line in enumerate(lines, start=1))


def _join_with_link(paragraphs: Sequence[str], provider: Provider, url: str | None) -> Instructions:
    safe_url = sanitise_url(url).replace("(", "%28").replace(")", "%29")  # they would end the Markdown link
    links = [f"[Open in {provider.name}]({safe_url})"] if safe_url else []
    return Instructions("\n\n".join([*paragraphs, *links]), safe_url)
