"""Parse the user-facing parts of a playbook: inputs, messages, checklists and verification stages."""

from __future__ import annotations

import re

from apps.playbooks.definition.labelled_text import format_message, quote_field
from apps.playbooks.definition.playbook import Checklist, ChecklistItem, CheckStep, Input, Message, Stage
from apps.playbooks.definition.vocabulary import Audience, InputKind
from apps.playbooks.file_format.fields import MAX_TEXT_LENGTH, FieldReader, ParseContext, parse_text
from apps.playbooks.file_format.parse_steps import derive_slug, parse_step
from apps.playbooks.yaml_text.nodes import Node

INPUT_NAME_RE = re.compile(r"[a-z][a-z0-9_]{0,39}")


MAX_ITEM_LENGTH = 500
MAX_BASE_ID_LENGTH = 56  # leaves room for a numeric suffix


CHECKLIST_PHASES = ("before", "during", "after")


def parse_inputs(fields: FieldReader) -> tuple[Input, ...]:
    """Parse the inputs that the proposer supplies, in document order."""
    node = fields.get("inputs")
    if node is None:
        return ()
    if not isinstance(node.value, dict) or len(node.value) > 50:
        fields.context.report(
            node, "“inputs” must be a mapping of names to input definitions, with at most 50 entries."
        )
        return ()
    return tuple(_parse_input(name, child, fields.context) for name, child in node.value.items())


def _parse_input(name: str, node: Node, context: ParseContext) -> Input:
    fields = FieldReader(node, context, f"Input “{name[:40]}”")
    if not INPUT_NAME_RE.fullmatch(name):
        context.report(
            node,
            "Input names must be at most 40 characters and contain only lowercase letters, digits and underscores.",
        )
    kind = fields.read_choice("kind", InputKind, InputKind.TEXT)
    choices = fields.read_texts("choices", max_length=200)
    declaration = Input(
        name=name,
        title=fields.read_text("title") or name,
        kind=kind,
        required=fields.read_boolean("required"),
        default=_parse_default(fields, kind, choices),
        choices=tuple(dict.fromkeys(choices)),
    )
    needs_choices = kind is InputKind.CHOICE
    has_choices = bool(choices)
    if has_choices != needs_choices:
        context.report(
            node,
            format_message(
                "{} is required when {} is choice, and is not allowed otherwise.",
                quote_field("choices"),
                fields.quote("kind"),
            ),
        )
    fields.finish()
    return declaration


def _parse_default(fields: FieldReader, kind: InputKind, choices: tuple[str, ...]) -> str | tuple[str, ...] | None:
    node = fields.get("default")
    if node is None:
        return None
    if kind is InputKind.LIST:
        return fields.read_texts("default", max_length=2_000)
    text = parse_text(node, fields.context, "default", max_length=MAX_TEXT_LENGTH)
    if kind is InputKind.CHOICE and text not in choices:
        fields.context.report(node, format_message("{} must be one of the choices.", quote_field("default")))
    return text


def parse_messages(fields: FieldReader) -> tuple[Message, ...]:
    """Parse the message templates, whose names must be unique."""
    by_name: dict[str, Message] = {}
    for node in fields.read_list("messages"):
        message = _parse_message(node, fields.context)
        if message.name and message.name in by_name:  # a missing name was already reported
            fields.context.report(node, f"Duplicate message name “{message.name}”.")
        by_name[message.name] = message
    return tuple(by_name.values())


def _parse_message(node: Node, context: ParseContext) -> Message:
    fields = FieldReader(node, context, "A message")
    message = Message(
        name=fields.read_text("name", required=True),
        audience=fields.read_choice("audience", Audience, Audience.INTERNAL),
        text=fields.read_text("text", required=True, max_length=MAX_TEXT_LENGTH, template=True),
        channel=fields.read_text("channel"),
        subject=fields.read_text("subject", template=True),
    )
    fields.finish()
    return message


def parse_checklists(fields: FieldReader, used_ids: set[str]) -> tuple[Checklist, ...]:
    """Parse the checklists. Item IDs must be unique in the playbook and are added to `used_ids`."""
    return tuple(_parse_checklist(node, fields.context, used_ids) for node in fields.read_list("checklists"))


def _parse_checklist(node: Node, context: ParseContext, used_ids: set[str]) -> Checklist:
    fields = FieldReader(node, context, "A checklist")
    when = fields.read_text("when") or "after"
    if when not in CHECKLIST_PHASES:
        context.report(fields.nodes["when"], f"“when” must be one of: {', '.join(CHECKLIST_PHASES)}.")
    checklist = Checklist(
        title=fields.read_text("title", required=True),
        when=when,
        items=tuple(
            parse_checklist_item(item_node, context, used_ids) for item_node in fields.read_list("items", required=True)
        ),
    )
    fields.finish()
    return checklist


def parse_checklist_item(node: Node, context: ParseContext, used_ids: set[str]) -> ChecklistItem:
    """Parse an item, either a string or a mapping with a role and deadline. Adds its ID to `used_ids`."""
    if not isinstance(node.value, dict):
        text = parse_text(node, context, "items", max_length=MAX_ITEM_LENGTH)
        return ChecklistItem(id=_reserve_unique_id(derive_slug(text), used_ids), text=text)
    fields = FieldReader(node, context, "A checklist item")
    text = fields.read_text("text", required=True, max_length=MAX_ITEM_LENGTH)
    explicit_id = fields.read_slug("id")
    if explicit_id in used_ids:
        context.report(node, f"Duplicate item id “{explicit_id}”.")
    item = ChecklistItem(
        id=_reserve_unique_id(explicit_id or derive_slug(text), used_ids),
        text=text,
        role=fields.read_slug("role"),
        due_minutes=fields.read_integer("due_minutes", 1, 90 * 24 * 60),
        due_business_days=fields.read_integer("due_business_days", 1, 90),
        verified_by=fields.read_text("verified_by"),
    )
    fields.finish()
    if item.due_minutes and item.due_business_days:
        context.report(
            node,
            format_message(
                "Specify either {} or {}, not both.",
                quote_field("due_minutes", "items.due_minutes"),
                quote_field("due_business_days"),
            ),
        )
    return item


def _reserve_unique_id(base_id: str, used_ids: set[str]) -> str:
    """Return `base_id`, with a numeric suffix if it is taken, and add the result to `used_ids`."""
    unique_id = base_id
    number = 2
    while unique_id in used_ids:
        unique_id = f"{base_id[:MAX_BASE_ID_LENGTH]}-{number}"
        number += 1
    used_ids.add(unique_id)
    return unique_id


MAX_STAGE_MINUTES = 30 * 24 * 60


def parse_verification(fields: FieldReader, used_ids: set[str]) -> tuple[Stage, ...]:
    """Parse the verification stages. `used_ids` holds the checklist item IDs that are already taken."""
    return tuple(_parse_stage(node, fields.context, used_ids) for node in fields.read_list("verification"))


def _parse_stage(node: Node, context: ParseContext, used_ids: set[str]) -> Stage:
    """Parse a follow-up verification period, whose start and end are in minutes after the run ends."""
    fields = FieldReader(node, context, "A stage")
    from_minutes = fields.read_integer("from_minutes", 0, MAX_STAGE_MINUTES) or 0
    until_minutes = fields.read_integer("until_minutes", 1, MAX_STAGE_MINUTES)
    stage = Stage(
        title=fields.read_text("title", required=True),
        from_minutes=from_minutes,
        until_minutes=until_minutes or (from_minutes + 1),  # the fallback lets parsing continue after an error
        checks=_parse_stage_checks(fields),
        items=tuple(parse_checklist_item(item_node, context, used_ids) for item_node in fields.read_list("items")),
    )
    fields.finish()

    # A stage that is not a mapping was already reported, so do not also report its fields as missing.
    if fields.is_mapping and "until_minutes" not in fields.nodes:
        context.report(
            node, format_message("A stage requires {}, measured from the end of the run.", quote_field("until_minutes"))
        )
    elif until_minutes is not None and until_minutes <= from_minutes:
        context.report(
            node,
            format_message("{} must be greater than {}.", quote_field("until_minutes"), quote_field("from_minutes")),
        )
    if fields.is_mapping and not stage.checks and not stage.items:
        context.report(
            node,
            format_message(
                "A stage requires {} (automated) or {} (manual).", quote_field("checks"), quote_field("items")
            ),
        )
    return stage


def _parse_stage_checks(fields: FieldReader) -> tuple[CheckStep, ...]:
    checks = []
    for position, node in enumerate(fields.read_list("checks"), start=1):
        step = parse_step(node, position, fields.context)
        if isinstance(step, CheckStep):
            checks.append(step)
        else:
            fields.context.report(
                node,
                format_message(
                    "Stages are read-only. Each entry in {} must have a {} and a {}.",
                    quote_field("checks"),
                    quote_field("name"),
                    quote_field("check"),
                ),
            )
    return tuple(checks)
