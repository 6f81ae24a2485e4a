"""Render a playbook as printable Markdown that can be followed manually while the portal is unavailable.

The playbook's YAML is embedded at the end, so importing the document restores the same content.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from apps.playbooks.definition.approval_rule import has_default_approvers
from apps.playbooks.definition.guidance import Contact, Link, Trigger
from apps.playbooks.definition.placeholders import (
    PLACEHOLDER_LABELS,
    SEND_TIME_PLACEHOLDERS,
    iter_nested_names,
    to_template,
)
from apps.playbooks.definition.playbook import (
    ActionStep,
    Approvals,
    Check,
    Checklist,
    ChecklistItem,
    CheckStep,
    Definition,
    HumanStep,
    Message,
    Stage,
    Step,
)
from apps.playbooks.definition.rendering import label_placeholders, render_free_text, substitute_known
from apps.playbooks.definition.vocabulary import Recommendation
from apps.playbooks.file_format.writer import content_hash, to_document, to_yaml
from apps.playbooks.matrix.wording import format_percent_range
from apps.playbooks.printing.fallbacks import PrintedConnection, dump_connections, format_fallbacks
from apps.playbooks.printing.manual_instructions import format_manual_instruction
from apps.playbooks.printing.markdown import fence_code
from rollback_portal.text import format_count

EVIDENCE_MESSAGE = "Record evidence of the result."
SOURCE_FENCE_INFO = "yaml playbook"  # marks the embedded YAML for re-import
CONNECTIONS_FENCE_INFO = "json connections"  # marks the connections that the commands were printed for
SOURCE_SUMMARY = "Playbook source (YAML). Import this document to recreate the playbook exactly."


def to_markdown(
    definition: Definition,
    *,
    origin: str = "",
    connections: Sequence[PrintedConnection] = (),
    has_legacy_defaults: bool = True,
    stored_hash: str = "",
) -> str:
    """Render the playbook as Markdown. `origin` is a human-readable description of the revision.

    An automated step is printed as the commands for `connections`, or for every provider if none of them supports it.
    `has_legacy_defaults` is the organisation's setting, which limits the default approvers to two roles.
    `stored_hash` is the revision's hash, which can differ from the definition's if an earlier version computed it.
    """
    printer = _MarkdownRenderer(definition, connections)
    parts = [f"# {definition.name}\n"]
    if definition.summary:
        parts.append(f"{definition.summary.strip()}\n")
    parts += [
        *_render_metadata(definition),
        *printer.render_preamble(has_legacy_defaults),
        *printer.render_steps(),
        *printer.render_follow_up(),
        _render_footer(definition, origin, stored_hash or content_hash(definition), connections),
    ]
    return "\n".join(parts)


def _render_footer(definition: Definition, origin: str, digest: str, connections: Sequence[PrintedConnection]) -> str:
    """Render the playbook's origin and hash, followed by its YAML in a collapsible block."""
    origin_suffix = f", {origin}" if origin else ""
    provenance = f"Playbook `{definition.slug}`{origin_suffix}. Content hash:\n`{digest}`."
    blocks = fence_code(to_yaml(definition).removesuffix("\n"), SOURCE_FENCE_INFO) + "\n\n"
    if connections:
        blocks += fence_code(dump_connections(connections), CONNECTIONS_FENCE_INFO) + "\n\n"
    details = f"<details>\n<summary>{SOURCE_SUMMARY}</summary>\n\n{blocks}</details>\n"
    return f"---\n\n{provenance}\n\n{details}"


def _render_metadata(definition: Definition) -> Iterator[str]:
    """Yield the owner, version and time targets."""
    metadata = {"Owner": definition.owner, "Version": definition.document_version}
    # Two trailing spaces make a line break in Markdown.
    lines = [f"**{name}**: {value}  " for name, value in metadata.items() if value]
    if definition.target_minutes:
        lines.append(f"Target duration ≤ {definition.target_minutes} minutes.  ")
    if definition.update_cadence_minutes:
        lines.append(f"Updates every {definition.update_cadence_minutes} minutes.  ")
    if definition.rto_minutes:
        lines.append(f"RTO ≤ {definition.rto_minutes} minutes.  ")
    if lines:
        yield "\n".join(lines) + "\n"


def format_role(slug: str) -> str:
    """Return a role's display name: `client-success-lead` is “Client Success Lead”, `cto` is “CTO”."""
    return slug.upper() if len(slug) <= 3 else slug.replace("-", " ").title().replace("On Call", "On-Call")


class _MarkdownRenderer:
    """Renders the sections of one playbook, replacing placeholders with readable labels."""

    def __init__(self, definition: Definition, connections: Sequence[PrintedConnection]) -> None:
        """Prepare the text that stands in for each placeholder in print: its value if known, or else a <label>."""
        self.definition = definition
        self.connections = connections
        self.urls_by_environment = {connection.label: _format_base_url(connection.url) for connection in connections}
        cadence = definition.update_cadence_minutes
        labels = {name: f"<{label}>" for name, label in PLACEHOLDER_LABELS.items()}
        labels["playbook.name"] = definition.name
        labels["playbook.update_cadence_minutes"] = str(cadence) if cadence else "<minutes>"
        for playbook_input in definition.inputs:
            labels[f"inputs.{playbook_input.name}"] = f"<{playbook_input.title}>"
        self.placeholder_labels = labels

    def fill_placeholders(self, template: object) -> Any:
        """Replace placeholders with their labels in a string or in nested mappings and lists."""
        return substitute_known(template, self.placeholder_labels)

    def render_preamble(self, has_legacy_defaults: bool) -> Iterator[str]:
        """Yield the sections to read before starting."""
        definition = self.definition
        triggers = [_format_trigger(trigger) for trigger in definition.triggers]
        yield from _render_section("When to use", [*definition.when_to_use, *triggers])
        yield from _render_section("When not to use", definition.when_not_to_use)
        yield from _render_decision_table(definition)
        yield from _render_section("Prerequisites", map(label_placeholders, definition.preconditions))
        yield from _render_section("Required approvers", _render_approval_rules(definition, has_legacy_defaults))

        escalation_levels = []
        for level in definition.approvals.escalation_policy:
            roles = " and ".join(map(format_role, level.roles))
            escalation_levels.append(f"{roles} ({level.minutes} min)")
        yield from _render_section("Escalation policy", escalation_levels)

        losses = [self.fill_placeholders(loss.text) for loss in definition.data_loss]
        yield from _render_section("Data loss", losses, checkboxes=True)
        write_in_line = "_" * 24
        prompts = [f"{label}: {write_in_line}" for label in self._list_value_labels()]
        yield from _render_section("Values to fill in", prompts, checkboxes=True)
        yield from _render_section("Contacts", map(_format_contact, definition.contacts))

    def _list_value_labels(self) -> list[str]:
        """Return the labels of the placeholders and inputs that the reader must fill in before starting."""
        definition = self.definition
        check_steps = [step for step in definition.steps if isinstance(step, CheckStep)]
        for stage in definition.verification:
            check_steps.extend(stage.checks)
        uses_environment_url = any(step.check.path for step in check_steps)  # a path is relative to that URL
        are_urls_known = bool(self.urls_by_environment) and all(self.urls_by_environment.values())
        placeholders = ["environment.url"] if uses_environment_url and not are_urls_known else []
        used_names = iter_nested_names(to_document(definition))
        # Values such as the current time are known only when a message is sent, so they cannot be filled in beforehand.
        placeholders += [name for name in used_names if name not in SEND_TIME_PLACEHOLDERS]

        labels = [PLACEHOLDER_LABELS[name] for name in dict.fromkeys(placeholders) if name in PLACEHOLDER_LABELS]
        capitalised_labels = [label[:1].upper() + label[1:] for label in labels]
        return capitalised_labels + [playbook_input.title for playbook_input in definition.inputs]

    def render_steps(self) -> Iterator[str]:
        """Yield the steps, preceded by their duration, downtime and impact."""
        definition = self.definition
        facts = []
        if (recovery := definition.recovery) is not None:
            facts = [
                ("Duration", _format_minutes(recovery.expected_minutes)),
                ("Downtime", _format_minutes(recovery.downtime_minutes)),
                ("Impact", recovery.impact),
                ("Best for", recovery.best_for),
            ]
        yield "## Steps\n"
        # Two trailing spaces make a line break in Markdown.
        if lines := [f"**{name}**: {value}  " for name, value in facts if value]:
            yield "\n".join(lines) + "\n"
        for position, step in enumerate(definition.steps, start=1):
            yield self._render_step(position, step)
        if definition.fallback_playbook:
            yield f"Fallback playbook: `{definition.fallback_playbook}`.\n"

    def render_follow_up(self) -> Iterator[str]:
        """Yield the messages, checklists, follow-up checks, records, links and background."""
        definition = self.definition
        if definition.messages:
            yield "## Message templates\n"
            yield from map(self._render_message, definition.messages)
        for checklist in definition.checklists:
            yield from _render_checklist(checklist, self.placeholder_labels)
        checks = [text for stage in definition.verification for text in self._render_stage(stage)]
        yield from _render_section("Follow-up checks", checks)
        records = [render_free_text(text, self.placeholder_labels) for text in definition.documentation_tasks]
        yield from _render_section("Records", records, checkboxes=True)
        yield from _render_section("Related links", map(_format_link, definition.links))
        if definition.background:
            yield f"## Background\n\n{definition.background.strip()}\n"

    def _render_step(self, position: int, step: Step) -> str:
        lines = [f"Only if {condition.describe()}." for condition in step.only_if]
        if step.approvals:
            lines.append(f"Approval: {_format_approval_rule(step.approvals)}")
        lines += [f"Data loss: {self.fill_placeholders(loss.text)}" for loss in step.data_loss]
        lines += self._render_instructions(step)
        if step.fallback_playbook:
            lines.append(f"If this step fails, use playbook `{step.fallback_playbook}`.")

        marker = f"{position}. "
        indent = " " * len(marker)  # align nested content with the item's text
        markdown = f"{marker}**{self.fill_placeholders(to_template(step.name))}**\n"
        for line in lines:
            indented_line = line.replace("\n", f"\n{indent}  ")
            markdown += f"{indent}- {indented_line}\n"
        return markdown

    def _render_instructions(self, step: Step) -> list[str]:
        if isinstance(step, ActionStep):
            return format_fallbacks(step.use, self.fill_placeholders(step.parameters), self.connections)
        if isinstance(step, CheckStep):
            return self._render_check_per_environment(step.check)
        if not isinstance(step, HumanStep):
            return []

        text = self.fill_placeholders(step.instructions)
        has_code_block = "```" in text  # a code block must not be split into bullets
        lines = [text] if has_code_block else [line.strip().removeprefix("- ") for line in text.split("\n")]
        if step.effect:
            lines.append(f"Effect: {step.effect}")
        if step.expect:
            lines.append(f"Expected result: {step.expect}")
        if step.evidence:
            lines.append(EVIDENCE_MESSAGE)
        return [line for line in lines if line]

    def _render_check_per_environment(self, check: Check) -> list[str]:
        """Return the check once for each environment, or only once if there is no public URL to fill in."""
        text = self._render_check(check)
        blank = self.placeholder_labels["environment.url"]
        if blank not in text or not any(self.urls_by_environment.values()):
            return [text]
        return [f"{label}: {text.replace(blank, url or blank)}" for label, url in self.urls_by_environment.items()]

    def _render_check(self, check: Check) -> str:
        """Return instructions for running the check manually."""
        if check.use:  # a provider's check, named "<connection role>.<check>"
            return format_manual_instruction(check.use, self.fill_placeholders(check.parameters), verb="Run")
        url = self.fill_placeholders(check.url)
        if not url:
            url = self.placeholder_labels["environment.url"] + self.fill_placeholders(check.path)
        expectation = f"returns {check.status}" if check.status else "responds"
        if check.contains:
            expectation += f" and contains “{self.fill_placeholders(check.contains)}”"
        if check.path == "/" and check.status == 200:
            expectation += ", after any redirects"
        return f"Run `curl -sSi '{url}'` or open the URL. Verify that the page {expectation}."

    def _render_message(self, message: Message) -> str:
        subject = f"Subject: {self.fill_placeholders(message.subject)}\n\n" if message.subject else ""
        text = f"{subject}{self.fill_placeholders(message.text)}".rstrip("\n")
        channel_suffix = f", in {message.channel}" if message.channel else ""
        return f"### {message.name}\n\nAudience: {message.audience}{channel_suffix}\n\n{fence_code(text)}\n"

    def _render_stage(self, stage: Stage) -> Iterator[str]:
        title = render_free_text(stage.title, self.placeholder_labels)
        texts = [render_free_text(item.text, self.placeholder_labels) for item in stage.items]
        for check_step in stage.checks:
            texts += [
                f"{label_placeholders(check_step.name)}. {text}"
                for text in self._render_check_per_environment(check_step.check)
            ]
        for text in texts:
            yield f"{title} ({stage.from_minutes}-{stage.until_minutes} minutes): {text}"


def _format_base_url(url: str) -> str:
    """Percent-encode the characters that would end a quoted shell word or a code span."""
    return url.rstrip("/").replace("'", "%27").replace("`", "%60")


def _format_minutes(amount: int | None) -> str:
    return "" if amount is None else format_count(amount, "minute")


def _render_section(title: str, entries: Iterable[str], *, checkboxes: bool = False) -> Iterator[str]:
    bullet = "- [ ] " if checkboxes else "- "
    lines = [bullet + " ".join(entry.split()) for entry in entries]
    if lines:
        yield f"## {title}\n\n" + "\n".join(lines) + "\n"


def _render_decision_table(definition: Definition) -> Iterator[str]:
    if not definition.decisions:
        return
    choice_labels = {
        Recommendation.THIS: definition.name,
        Recommendation.HOTFIX: "Hotfix",
        Recommendation.LATER: "Later",
    }
    yield "## Decision rules\n\n| Issue | Severity | Users | Action | Response time |\n|---|---|---|---|---|"
    for rule in definition.decisions:
        above = f"> {rule.affected_users_above_percent}%" if rule.affected_users_above_percent is not None else ""
        up_to = f"≤ {rule.affected_users_up_to_percent}%" if rule.affected_users_up_to_percent is not None else ""
        response_time = "" if rule.respond_minutes is None else f"{rule.respond_minutes} minutes"
        error_rate = format_percent_range(rule.error_rate_above_percent, rule.error_rate_up_to_percent)
        issue = f"{rule.issue} (error rate {error_rate})" if error_rate else rule.issue
        affected_users = f"{above} {up_to}".strip()
        cells = (issue, rule.severity, affected_users, choice_labels[rule.recommendation], response_time)
        row = " | ".join(cell.replace("|", "/") for cell in cells)  # a pipe would end the cell
        yield f"| {row} |"
    yield ""


def _render_approval_rules(definition: Definition, has_legacy_defaults: bool) -> Iterator[str]:
    if has_default_approvers(definition) and not has_legacy_defaults:
        due_minutes = definition.approvals.due_minutes
        yield f"Any other approver, within {due_minutes} minutes." if due_minutes else "Any other approver."
        return
    yield _format_approval_rule(definition.approvals)
    for severity, rule in definition.approvals_by_severity.items():
        yield f"At {severity}: {_format_approval_rule(rule)}"


def _format_approval_rule(rule: Approvals) -> str:
    """Format an approval rule. Keep the wording in sync with `PRINTED_RULE_RE`, which parses it on import."""
    notify_text = f" Notify {_join_roles(rule.notify_afterwards)} afterwards." if rule.notify_afterwards else ""
    deadline_text = f", within {rule.due_minutes} minutes" if rule.due_minutes else ""
    if rule.needs_no_approval:
        return f"No approval required.{notify_text}"
    if rule.all_of:
        return f"{_join_roles(rule.all_of)} must approve{deadline_text}.{notify_text}"
    role_names = ", ".join(map(format_role, rule.any_of))
    return f"Requires {rule.needed} of the following: {role_names}{deadline_text}.{notify_text}"


def _join_roles(roles: Sequence[str]) -> str:
    return " + ".join(map(format_role, roles))


def _format_trigger(trigger: Trigger) -> str:
    thresholds: Mapping[str, object] = {
        "above {}": trigger.above,
        "{}% above baseline": trigger.above_baseline_percent,
        "for {} minutes": trigger.for_minutes,
        "in {} minutes": trigger.within_minutes,
    }
    threshold_text = " ".join(template.format(value) for template, value in thresholds.items() if value is not None)
    signal_name = trigger.signal.replace("_", " ")
    condition = f"{signal_name} {threshold_text}".strip()
    if trigger.text and condition:
        return f"{trigger.text} ({condition})"
    return trigger.text or condition


def _format_contact(contact: Contact) -> str:
    role = format_role(contact.role) if contact.role else ""
    parts = (
        contact.name,
        "" if role.lower() == contact.name.lower() else role,
        contact.reason,
        contact.phone,
        contact.email,
        contact.url,
    )
    return " - ".join(filter(None, parts))


def _format_link(link: Link) -> str:
    if link.playbook:
        return f"{link.title}: playbook `{link.playbook}`"
    return f"[{link.title}]({link.url})" if link.url else link.title


def _render_checklist(checklist: Checklist, labels: Mapping[str, str]) -> Iterator[str]:
    return _render_section(
        f"Checklist {checklist.when} the run: {render_free_text(checklist.title, labels)}",
        (render_free_text(_format_checklist_item(item), labels) for item in checklist.items),
        checkboxes=True,
    )


def _format_checklist_item(item: ChecklistItem) -> str:
    details = []
    if item.role:
        details.append(format_role(item.role))
    minutes = item.due_minutes or 0
    if minutes > 60 and minutes % 60 == 0:
        details.append(f"within {minutes // 60} hours")
    elif minutes:
        details.append(f"within {minutes} minutes")
    elif item.due_business_days:
        details.append(f"within {item.due_business_days} business days")
    if item.verified_by:
        details.append(f"skip if step “{label_placeholders(item.verified_by)}” succeeded in the portal")
    return f"{item.text} ({', '.join(details)})" if details else item.text
