"""Parse a playbook's steps (actions, checks, manual steps and approval gates) and their declared losses."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import NamedTuple
from urllib.parse import urlsplit

from apps.playbooks.definition.conditions import Condition, parse_condition
from apps.playbooks.definition.labelled_text import LabelledText, format_message, quote_field
from apps.playbooks.definition.playbook import (
    CHECK_WITHIN_SECONDS,
    CONNECTION_ROLES,
    MESSAGE_ROLES,
    ActionStep,
    Check,
    CheckStep,
    GateStep,
    HumanStep,
    Loss,
    Step,
)
from apps.playbooks.definition.vocabulary import InputKind, OnFailure
from apps.playbooks.file_format import parse_approvals
from apps.playbooks.file_format.fields import MAX_PARAMETERS, MAX_TEXT_LENGTH, FieldReader, ParseContext, parse_text
from apps.playbooks.yaml_text.nodes import Node
from rollback_portal.sdk.contract import Risk

USE_RE = re.compile(r"([a-z_]{1,40})\.([a-z][a-z0-9_]{0,59})")
STEP_KINDS = ("use", "check", "manual")
CHECK_TARGET_FIELDS = ("path", "url", "use")  # a check sets exactly one
MAX_STEP_SECONDS = 24 * 60 * 60
HEADER_NAME_RE = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]{1,100}")


def parse_step_list(fields: FieldReader) -> tuple[Step, ...]:
    """Parse the steps. A playbook needs at least one."""
    nodes = fields.read_list("steps", required=True)
    steps_node = fields.nodes.get("steps")
    # Check the raw value, because `nodes` is also empty after `read_list` has reported a missing or invalid list.
    if steps_node is not None and steps_node.value == []:
        fields.context.report(steps_node, "A playbook must have at least one step.")
    return tuple(parse_step(node, position, fields.context) for position, node in enumerate(nodes, start=1))


def parse_losses(fields: FieldReader) -> tuple[Loss, ...]:
    """Parse the `data_loss` field. Each loss is a string or `{name, text}`."""
    return tuple(_parse_loss(node, fields.context) for node in fields.read_list("data_loss"))


def _parse_loss(node: Node, context: ParseContext) -> Loss:
    if not isinstance(node.value, dict):
        text = parse_text(node, context, "data_loss", max_length=MAX_TEXT_LENGTH, template=True)
        return Loss(name=derive_slug(text), text=text)
    fields = FieldReader(node, context, "A data loss entry")
    text = fields.read_text("text", required=True, max_length=MAX_TEXT_LENGTH, template=True)
    loss = Loss(name=fields.read_slug("name") or derive_slug(text), text=text)
    fields.finish()
    return loss


def derive_slug(text: str) -> str:
    """Derive a slug from a sentence, for an entry without an explicit name."""
    return re.sub(r"[^a-z0-9]+", "-", text[:200].lower()).strip("-")[:60].strip("-") or "unnamed"


def parse_step(node: Node, position: int, context: ParseContext) -> Step:
    """Parse a step of any kind. `position` is 1-based and is used in error messages."""
    fields = FieldReader(node, context, f"Step {position}")
    kinds = [kind for kind in STEP_KINDS if kind in fields.nodes]
    is_gate = not kinds and "approvals" in fields.nodes  # a gate does nothing but wait for approval
    has_valid_kind = is_gate or len(kinds) == 1
    if fields.is_mapping and not has_valid_kind:
        message = LabelledText(
            f"Step {position} must have exactly one of “use”, “check” or “manual”, or only “approvals”.",
            "This step is incomplete. An approval step needs approvers, and a check needs something to check.",
        )
        context.report(node, message)

    common = _parse_common_fields(fields)
    step: Step
    if is_gate:
        step = GateStep(**vars(common))
    elif "use" in kinds:
        step = _parse_action_step(fields, common)
    elif "check" in kinds:
        step = _parse_check_step(fields, common)
    else:
        step = _parse_manual_step(fields, common)
    if isinstance(step, ActionStep | HumanStep):
        step = replace(step, reverses_migrations=_parse_reversed_migrations(fields, step))

    # After an error about the kind, do not also report the other kinds' fields as unknown.
    fields.finish(also_allowed=() if has_valid_kind else (*STEP_KINDS, "with"))
    return step


def _parse_common_fields(fields: FieldReader) -> Step:
    """Parse the fields that all kinds of step have. Several `Step` attributes keep the former name of their key."""
    default_on_failure = OnFailure.HALT
    if "use" in fields.nodes:
        connection_role, _, _action = str(fields.nodes["use"].value).partition(".")  # "<role>.<action>"
        only_sends_message = connection_role in MESSAGE_ROLES
        if only_sends_message:
            default_on_failure = OnFailure.CONTINUE
    return Step(
        name=fields.read_text("name", required=True),
        on_failure=fields.read_choice("on_failure", OnFailure, default_on_failure),
        expected_seconds=fields.read_integer("expected_seconds", 0, MAX_STEP_SECONDS),
        timeout_seconds=fields.read_integer("timeout_seconds", 1, MAX_STEP_SECONDS),
        data_loss=parse_losses(fields),
        approvals=parse_approvals.parse_step_rule(fields),
        only_if=_parse_conditions(fields),
        fallback_playbook=fields.read_slug("fallback_playbook"),
        enables=fields.read_slug("enables"),
        disables=fields.read_slug("disables"),
        original_instructions=fields.read_text("original_instructions", max_length=MAX_TEXT_LENGTH),
        line=fields.node.line,
    )


def _parse_reversed_migrations(fields: FieldReader, step: Step) -> tuple[str, ...]:
    name = "reverses_migrations"
    nodes = fields.read_list(name)
    if nodes and isinstance(step, ActionStep) and step.is_message:
        fields.context.report(fields.nodes[name], format_message("A message cannot have {}.", quote_field(name)))
    return tuple(parse_text(node, fields.context, name, max_length=MAX_TEXT_LENGTH, template=True) for node in nodes)


def _parse_conditions(fields: FieldReader) -> tuple[Condition, ...]:
    """Parse `only_if`: one condition, or a list of conditions that must all hold."""
    node = fields.get("only_if")
    if node is None:
        return ()
    nodes = fields.read_list("only_if") if isinstance(node.value, list) else [node]
    conditions = []
    for condition_node in nodes:
        text = parse_text(condition_node, fields.context, "only_if", max_length=MAX_TEXT_LENGTH)
        condition = parse_condition(text, fields.context.inputs)
        if isinstance(condition, str):
            fields.context.report(condition_node, condition)
        elif spec := fields.context.inputs.get(condition.fact.removeprefix("inputs.")):
            conditions.append(replace(condition, input_title=spec.title, is_yes_no=spec.kind is InputKind.YES_NO))
        else:
            conditions.append(condition)
    return tuple(conditions)


def _parse_action_step(fields: FieldReader, common: Step) -> Step:
    role, action = _parse_use(fields, "<connection role>.<action>, for example hosting.rollback")
    return ActionStep(**vars(common), role=role, action=action, parameters=_parse_parameters(fields))


class Use(NamedTuple):
    role: str = ""
    name: str = ""


def _parse_use(fields: FieldReader, expected_format: str) -> Use:
    """Split `use` into the connection role and the action or check name. Both are empty if it is malformed."""
    use = fields.get("use", required=True)
    if use is None:
        return Use()
    match = USE_RE.fullmatch(use.value) if isinstance(use.value, str) else None
    if match is None:
        fields.context.report(use, f"“use” must be {expected_format}.")
        return Use()
    role, name = match.groups()
    if role not in CONNECTION_ROLES:
        known_roles = ", ".join(CONNECTION_ROLES)
        fields.context.report(use, f"Unknown connection role “{role}”. Expected one of: {known_roles}.")
    return Use(role, name)


def _parse_parameters(fields: FieldReader) -> dict[str, object]:
    parameters = fields.read_mapping("with")
    if parameters:
        fields.context.check_template(fields.nodes["with"])
    return parameters


def _parse_check_step(fields: FieldReader, common: Step) -> Step:
    node = fields.get("check", required=True)
    return CheckStep(**vars(common), check=_parse_check(node, fields.context) if node is not None else Check())


def _parse_check(node: Node, context: ParseContext) -> Check:
    """Parse a provider check (one with `use`) or an HTTP check.

    The check must pass within `within_seconds` and then keep passing for `stable_minutes`.
    """
    fields = FieldReader(node, context, "A check")
    within_seconds = fields.read_integer("within_seconds", minimum=1, maximum=MAX_STEP_SECONDS) or CHECK_WITHIN_SECONDS
    stable_minutes = fields.read_integer("stable_minutes", minimum=1, maximum=MAX_STEP_SECONDS // 60) or 0
    base_check = _parse_provider_check(fields) if "use" in fields.nodes else _parse_http_check(fields)
    check = replace(base_check, within_seconds=within_seconds, stable_minutes=stable_minutes)
    fields.finish()
    target_fields = [name for name in CHECK_TARGET_FIELDS if name in fields.nodes]
    if fields.is_mapping and len(target_fields) != 1:
        context.report(
            node,
            LabelledText(
                "A check must have exactly one of “path”, “url” or “use” (a provider check).",
                "A check needs exactly one of a path, a full URL or a provider check.",
            ),
        )
    return check


def _parse_provider_check(fields: FieldReader) -> Check:
    role, name = _parse_use(fields, "<connection role>.<check>, for example metrics.error_rate")
    return Check(role=role, name=name, parameters=_parse_parameters(fields))


def _parse_http_check(fields: FieldReader) -> Check:
    return Check(
        path=_parse_path(fields),
        url=_parse_url(fields),
        method=_parse_method(fields),
        status=fields.read_integer("status", 100, 599),
        contains=fields.read_text("contains", max_length=MAX_TEXT_LENGTH, template=True),
        expected_headers=_parse_expected_headers(fields),
        expected_json=_parse_expected_json(fields),
    )


def _parse_path(fields: FieldReader) -> str:
    path = fields.read_text("path", max_length=2_000, template=True)
    if not path:
        return ""
    starts_with_single_slash = path.startswith("/") and not path.startswith("//")
    has_invalid_character = "\\" in path or any(character.isspace() for character in path)
    if has_invalid_character or not starts_with_single_slash:
        fields.context.report(
            fields.nodes["path"],
            format_message(
                "{} must start with a single / and must not contain spaces or backslashes.", quote_field("path")
            ),
        )
    return path


def _parse_url(fields: FieldReader) -> str:
    url = fields.read_text("url", max_length=2_000, template=True)
    if url and not is_http_url(url):
        message = format_message(
            "{} must be an absolute https:// or http:// URL without credentials.", quote_field("url", "check.url")
        )
        fields.context.report(fields.nodes["url"], message)
    return url


def is_http_url(url: str) -> bool:
    """Return True for an absolute http(s) URL without whitespace, backslashes or credentials."""
    try:
        parts = urlsplit(url)
    except ValueError:
        return False
    has_invalid_character = "\\" in url or any(character.isspace() for character in url)
    has_credentials = "@" in parts.netloc
    if has_invalid_character or has_credentials:
        return False
    return parts.scheme in ("http", "https") and bool(parts.netloc)


def _parse_method(fields: FieldReader) -> str:
    method = fields.read_text("method")
    if method and method not in ("GET", "HEAD"):
        fields.context.report(
            fields.nodes["method"],
            format_message("{} must be GET or HEAD. Checks are read-only.", quote_field("method")),
        )
    return method or "GET"


def _parse_expected_headers(fields: FieldReader) -> dict[str, str]:
    node = fields.get("expected_headers")
    if node is None:
        return {}
    if not isinstance(node.value, dict) or len(node.value) > MAX_PARAMETERS:
        fields.context.report(node, "“expected_headers” must be a mapping of header names to expected values.")
        return {}
    for name, child in node.value.items():
        if not HEADER_NAME_RE.fullmatch(name):
            fields.context.report(child, f"Invalid header name “{name[:60]}”.")
    return {
        name: parse_text(child, fields.context, name, max_length=2_000, template=True)
        for name, child in node.value.items()
    }


def _parse_expected_json(fields: FieldReader) -> dict[str, object] | None:
    node = fields.get("expected_json")
    if node is None:
        return None
    if not isinstance(node.value, dict):
        fields.context.report(node, "“expected_json” must be a mapping of fields expected in the response.")
        return None
    fields.context.check_template(node)
    return dict(node.to_python())


def _parse_manual_step(fields: FieldReader, common: Step) -> Step:
    instructions = ""
    if "manual" in fields.nodes:  # if it is absent, `parse_step` has already reported that
        instructions = fields.read_text("manual", required=True, max_length=MAX_TEXT_LENGTH, template=True)
    return HumanStep(
        **vars(common),
        instructions=instructions,
        evidence=fields.read_boolean("evidence"),
        risk=fields.read_choice("risk", Risk, Risk.SAFE),
        restores_database=fields.read_boolean("restores_database"),
        effect=fields.read_text("effect", max_length=MAX_TEXT_LENGTH),
        expect=fields.read_text("expect", max_length=MAX_TEXT_LENGTH),
    )
