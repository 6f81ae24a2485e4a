"""Parse a playbook's guidance fields: links, contacts, recovery, targets, triggers and decision rules."""

from __future__ import annotations

import re

from apps.approvals.rules import normalise_severity
from apps.playbooks.definition.guidance import Contact, DecisionRule, Link, Recovery, Targets, Trigger
from apps.playbooks.definition.labelled_text import format_message, quote_field
from apps.playbooks.definition.playbook import MAX_TARGET_MINUTES, SEVERITIES
from apps.playbooks.definition.vocabulary import DataLoss, Recommendation, RollbackScope, Symptom, TriggerLevel
from apps.playbooks.file_format.fields import MAX_TEXT_LENGTH, FieldReader, ParseContext, parse_text
from apps.playbooks.file_format.parse_steps import USE_RE, is_http_url
from apps.playbooks.yaml_text.nodes import Node

EMAIL_RE = re.compile(r"[^\s@<>,;]+@[^\s@<>,;]+")
LANGUAGE_TAG_RE = re.compile(r"[a-z]{2,3}(-[A-Za-z0-9]{2,8})*")


def parse_links(fields: FieldReader) -> tuple[Link, ...]:
    """Parse the related links. Each is a title, `{title, url}` or `{title, playbook}`."""
    return tuple(_parse_link(node, fields.context) for node in fields.read_list("links"))


def _parse_link(node: Node, context: ParseContext) -> Link:
    if not isinstance(node.value, dict):
        return Link(title=parse_text(node, context, "links", max_length=MAX_TEXT_LENGTH))
    fields = FieldReader(node, context, "A link")
    link = Link(
        title=fields.read_text("title", required=True),
        url=parse_url(fields, "url"),
        playbook=fields.read_slug("playbook"),
    )
    fields.finish()
    if link.url and link.playbook:
        context.report(
            node,
            format_message("A link can have either {} or {}, not both.", quote_field("url"), quote_field("playbook")),
        )
    return link


def parse_url(fields: FieldReader, name: str) -> str:
    """Return an absolute http(s) URL, or an empty string if absent."""
    url = fields.read_text(name, max_length=2_000)
    if url and not is_http_url(url):
        fields.context.report(
            fields.nodes[name], format_message("{} must be an absolute URL starting with https://.", fields.quote(name))
        )
    return url


def parse_contacts(fields: FieldReader) -> tuple[Contact, ...]:
    return tuple(_parse_contact(node, fields.context) for node in fields.read_list("contacts"))


def _parse_contact(node: Node, context: ParseContext) -> Contact:
    fields = FieldReader(node, context, "A contact")
    contact = Contact(
        name=fields.read_text("name", required=True),
        role=fields.read_slug("role"),
        reason=fields.read_text("reason"),
        phone=fields.read_text("phone"),
        email=fields.read_text("email"),
        url=parse_url(fields, "url"),
    )
    fields.finish()
    if contact.email and not EMAIL_RE.fullmatch(contact.email):
        context.report(
            fields.nodes["email"],
            format_message("{} must be a single email address, for example ops@example.com.", quote_field("email")),
        )
    return contact


def parse_language(fields: FieldReader) -> str:
    """Return the playbook's language tag, such as `en` or `en-AU`."""
    primary, separator, subtags = fields.read_text("language").replace("_", "-").partition("-")
    language = f"{primary.lower()}{separator}{subtags}"
    if language and not LANGUAGE_TAG_RE.fullmatch(language):
        fields.context.report(
            fields.nodes["language"],
            format_message("{} must be a language code, such as en or en-AU.", quote_field("language")),
        )
    return language


def parse_recovery(fields: FieldReader) -> Recovery | None:
    """Return the recovery profile (duration, downtime, data loss, impact), or None if absent."""
    node = fields.get("recovery")
    if node is None:
        return None
    recovery_fields = FieldReader(node, fields.context, quote_field("recovery"))
    recovery = Recovery(
        expected_minutes=recovery_fields.read_integer("expected_minutes", 0, MAX_TARGET_MINUTES),
        downtime_minutes=recovery_fields.read_integer("downtime_minutes", 0, MAX_TARGET_MINUTES),
        scope=recovery_fields.read_choice("scope", RollbackScope, RollbackScope.APPLICATION),
        data_loss=recovery_fields.read_choice("data_loss", DataLoss, DataLoss.NEVER),
        impact=recovery_fields.read_text("impact", max_length=MAX_TEXT_LENGTH),
        best_for=recovery_fields.read_text("best_for", max_length=MAX_TEXT_LENGTH),
    )
    recovery_fields.finish()
    return recovery


def parse_targets(fields: FieldReader) -> Targets | None:
    """Return the target times to detect, decide, recover and close, or None if none are set."""
    node = fields.get("targets")
    if node is None:
        return None
    target_fields = FieldReader(node, fields.context, "“targets”")
    minutes = {name: target_fields.read_integer(name, 1, MAX_TARGET_MINUTES) for name in Targets.__dataclass_fields__}
    target_fields.finish()
    has_any_target = any(value is not None for value in minutes.values())
    return Targets(**minutes) if has_any_target else None


def parse_triggers(fields: FieldReader) -> tuple[Trigger, ...]:
    """Parse the triggers that suggest this playbook: sentences, or thresholds on signals."""
    return tuple(_parse_trigger(node, fields.context) for node in fields.read_list("triggers"))


def _parse_trigger(node: Node, context: ParseContext) -> Trigger:
    """Parse a reason to consider this playbook: free text, or a mapping with a monitored signal and its threshold."""
    if not isinstance(node.value, dict):
        return Trigger(text=parse_text(node, context, "triggers", max_length=MAX_TEXT_LENGTH))
    fields = FieldReader(node, context, "A trigger")
    trigger = Trigger(
        text=fields.read_text("text", max_length=MAX_TEXT_LENGTH),
        signal=fields.read_text("signal"),
        above=fields.read_number("above"),
        above_baseline_percent=fields.read_number("above_baseline_percent"),
        for_minutes=fields.read_integer("for_minutes", 0, MAX_TARGET_MINUTES),
        within_minutes=fields.read_integer("within_minutes", 1, MAX_TARGET_MINUTES),
        level=fields.read_choice("level", TriggerLevel, TriggerLevel.CRITICAL) if "level" in fields.nodes else None,
        use=fields.read_text("use"),
        parameters=fields.read_mapping("with"),
    )
    fields.finish()
    if trigger.use and not USE_RE.fullmatch(trigger.use):
        context.report(fields.nodes["use"], "“use” must be <connection role>.<check>, for example errors.error_rate.")
    if not trigger.text and not trigger.signal:
        context.report(node, format_message("A trigger requires {} or {}.", quote_field("text"), quote_field("signal")))
    return trigger


def parse_decisions(fields: FieldReader) -> tuple[DecisionRule, ...]:
    """Parse this playbook's rows of the organisation's decision matrix."""
    return tuple(_parse_decision(node, fields.context) for node in fields.read_list("decisions"))


def _parse_decision(node: Node, context: ParseContext) -> DecisionRule:
    """Parse a row of the decision matrix: an issue, its conditions and a recommendation (by default, this playbook).

    Several `DecisionRule` attributes keep their YAML field's former name, such as `wrong` for `symptoms`.
    """
    fields = FieldReader(node, context, "A decision rule")
    rule = DecisionRule(
        issue=fields.read_text("issue", required=True, max_length=MAX_TEXT_LENGTH),
        symptoms=fields.read_choices("symptoms", Symptom),
        affected_users_above_percent=fields.read_number("affected_users_above_percent"),
        affected_users_up_to_percent=fields.read_number("affected_users_up_to_percent"),
        error_rate_above_percent=fields.read_number("error_rate_above_percent"),
        error_rate_up_to_percent=fields.read_number("error_rate_up_to_percent"),
        time_to_fix_above_minutes=fields.read_integer("time_to_fix_above_minutes", 1, MAX_TARGET_MINUTES),
        no_workaround=fields.read_boolean("no_workaround"),
        # Keep an unrecognised severity as written, so that it is reported below.
        severity=normalise_severity(fields.read_text("severity")) or fields.read_text("severity"),
        recommendation=fields.read_choice("recommendation", Recommendation, Recommendation.THIS),
        respond_minutes=fields.read_integer("respond_minutes", 0, MAX_TARGET_MINUTES),
        line=node.line,
    )
    fields.finish()
    if rule.severity and rule.severity not in SEVERITIES:
        context.report(fields.nodes["severity"], f"“severity” must be one of: {', '.join(SEVERITIES)}.")
    _validate_percent_range(
        fields, "affected_users", rule.affected_users_above_percent, rule.affected_users_up_to_percent
    )
    _validate_percent_range(fields, "error_rate", rule.error_rate_above_percent, rule.error_rate_up_to_percent)
    return rule


def _validate_percent_range(fields: FieldReader, prefix: str, lower: float | None, upper: float | None) -> None:
    lower_name = f"{prefix}_above_percent"
    upper_name = f"{prefix}_up_to_percent"
    for name, percent in ((lower_name, lower), (upper_name, upper)):
        if percent is not None and not 0 <= percent <= 100:
            fields.context.report(
                fields.nodes[name], format_message("{} must be a percentage between 0 and 100.", fields.quote(name))
            )
    if lower is not None and upper is not None and lower >= upper:
        fields.context.report(
            fields.node, format_message("{} must be less than {}.", fields.quote(lower_name), fields.quote(upper_name))
        )
