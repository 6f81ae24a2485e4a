"""Print a playbook as Markdown that people can follow with a pen while the portal cannot be reached.

Its last part is the playbook itself, so that importing the document gives the same content again.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from apps.playbooks.definition.guidance import Contact, Link, Trigger
from apps.playbooks.definition.placeholders import WHEN_SENT, names_in_value, substitute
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
from apps.playbooks.definition.vocabulary import Way
from apps.playbooks.documents.manual_steps import by_hand
from apps.playbooks.documents.placeholders import WORDS
from apps.playbooks.file_format.writer import content_hash, document, to_yaml

EVIDENCE = "Write down how you know."
SOURCE = "yaml playbook"  # the fence of the playbook itself; `reprinting` looks for it
SUMMARY = "The playbook for the portal. Import this document, and it is exactly this one again."


def to_markdown(definition: Definition, *, origin: str = "") -> str:
    """Return the playbook on paper. `origin` says which revision it is, in the words of a person."""
    printer = _Printer(definition)
    parts = [
        f"# {definition.name}\n",
        *([f"{definition.summary.strip()}\n"] if definition.summary else []),
        *_facts(definition),
        *printer.before(),
        *printer.doing(),
        *printer.after(),
        _end(definition, origin),
    ]
    return "\n".join(parts)


def _end(definition: Definition, origin: str) -> str:
    """Return who printed what, and the playbook itself, folded where the reader can fold."""
    source = to_yaml(definition)
    fence = "`" * max(3, 1 + max((len(run) for run in re.findall("`+", source)), default=0))
    origin = f", {origin}" if origin else ""
    which = f"Playbook `{definition.slug}`{origin}. Its content has the hash\n`{content_hash(definition)}`."
    folded = f"<details>\n<summary>{SUMMARY}</summary>\n\n{fence}{SOURCE}\n{source}{fence}\n\n</details>\n"
    return f"---\n\n{which}\n\n{folded}"


def _facts(one: Definition) -> Iterator[str]:
    """Yield who answers for it, which edition it is, and how long it may take."""
    facts = {"Owner": one.owner, "Version": one.edition}
    said = [f"**{name}**: {value}  " for name, value in facts.items() if value]
    said += [f"It must be done in ≤ {one.target_minutes} minutes.  "] if one.target_minutes else []
    said += [f"Updates every {one.update_cadence_minutes} minutes.  "] if one.update_cadence_minutes else []
    said += [f"RTO ≤ {one.rto_minutes} minutes.  "] if one.rto_minutes else []
    if said:
        yield "\n".join(said) + "\n"


def role_name(slug: str) -> str:
    """Return a role as people write it: `client-success-lead` is “Client Success Lead”, `cto` is “CTO”."""
    return slug.upper() if len(slug) <= 3 else slug.replace("-", " ").title().replace("On Call", "On-Call")


class _Printer:
    """Knows what stands for each placeholder of one playbook."""

    def __init__(self, definition: Definition) -> None:
        self.definition = definition
        cadence = definition.update_cadence_minutes
        self.words = {name: f"<{words}>" for name, words in WORDS.items()} | {
            "playbook.name": definition.name,
            "playbook.update_cadence_minutes": str(cadence) if cadence else "<minutes>",
            **{f"inputs.{entry.name}": f"<{entry.title}>" for entry in definition.inputs},
        }

    def say(self, template: Any) -> Any:
        """Return a text, or texts in mappings and lists, with words for the placeholders."""
        return substitute(template, self.words)

    def before(self) -> Iterator[str]:
        """Yield what is read before anything is done."""
        one = self.definition
        yield from _section("When to use it", [*one.when_to_use, *map(_trigger, one.triggers)])
        yield from _section("When not to use it", one.when_not_to_use)
        yield from _matrix(one)
        yield from _section("What must be true", one.safeguards)
        yield from _section("Who must approve", _agreement(one))
        rungs = [f"{' and '.join(map(role_name, rung.roles))} ({rung.minutes} min)" for rung in one.approvals.ladder]
        yield from _section("Escalation: who is called while nobody has decided", rungs)
        yield from _section("What is lost", [self.say(loss.text) for loss in one.losses], box=True)
        looking = (*one.steps, *(check for stage in one.verification for check in stage.checks))
        asks_here = any(isinstance(step, CheckStep) and step.check.path for step in looking)
        names = ["environment.url"] if asks_here else []
        names += [name for name in names_in_value(document(one)) if name not in WHEN_SENT]
        used = [WORDS[name] for name in dict.fromkeys(names) if name in WORDS]
        asked = [*(words[:1].upper() + words[1:] for words in used), *(entry.title for entry in one.inputs)]
        yield from _section("Write down first", [f"{words}: {'_' * 24}" for words in asked], box=True)
        yield from _section("Whom to call", map(_contact, one.contacts))

    def doing(self) -> Iterator[str]:
        """Yield the steps, with what they cost above them."""
        one = self.definition
        facts = []
        if (recovery := one.recovery) is not None:
            facts = [
                ("Duration", _minutes(recovery.usual_minutes)),
                ("Downtime", _minutes(recovery.downtime_minutes)),
                ("Impact", recovery.impact),
                ("Best for", recovery.best_for),
            ]
        yield "## Steps\n"
        if said := [f"**{name}**: {value}  " for name, value in facts if value]:
            yield "\n".join(said) + "\n"
        for position, step in enumerate(one.steps, start=1):
            yield self._step(position, step)
        if one.if_it_fails:
            yield f"If it fails, go on with the playbook `{one.if_it_fails}`.\n"

    def after(self) -> Iterator[str]:
        """Yield what is said, ticked and written down."""
        one = self.definition
        if one.messages:
            yield "## Messages, ready to copy\n"
            yield from map(self._message, one.messages)
        yield from (part for checklist in one.checklists for part in _checklist(checklist))
        yield from _section("Afterwards, again", [text for stage in one.verification for text in self._stage(stage)])
        yield from _section("Where it is written down", one.records, box=True)
        yield from _section("Read beside it", map(_link, one.links))
        if one.background:
            yield f"## Background\n\n{one.background.strip()}\n"

    def _step(self, position: int, step: Step) -> str:
        lines = [f"Only if {one.in_words()}." for one in step.only_if]
        if step.approvals:
            lines.append(f"Go on only when {' and '.join(map(role_name, step.approvals.roles))} agree.")
        lines += [f"Lost for good: {self.say(loss.text)}" for loss in step.losses]
        lines += self._deed(step)
        if step.if_it_fails:
            lines.append(f"If it fails, go on with the playbook `{step.if_it_fails}`.")
        number = f"{position}. "
        below = " " * len(number)  # what belongs to an entry is indented as far as its words
        entries = [f"{below}- {line.replace(chr(10), chr(10) + below + '  ')}" for line in lines]
        return "\n".join([f"{number}**{step.name}**", *entries]) + "\n"

    def _deed(self, step: Step) -> list[str]:
        if isinstance(step, ActionStep):
            return [by_hand(step.use, self.say(step.parameters))]
        if isinstance(step, CheckStep):
            return [self._question(step.check)]
        if isinstance(step, HumanStep):
            text = self.say(step.instructions)
            said = [text] if "```" in text else [line.strip().removeprefix("- ") for line in text.split("\n")]
            said += [f"Afterwards: {step.changes}"] if step.changes else []
            said += [f"You see: {step.expect}"] if step.expect else []
            return [*filter(None, said), *([EVIDENCE] if step.evidence else [])]
        return []

    def _question(self, check: Check) -> str:
        """Return how a person looks whether it is so."""
        if check.use:
            return by_hand(check.use, self.say(check.parameters), verb="Look for")
        address = self.say(check.url) or f"{self.words['environment.url']}{self.say(check.path)}"
        wanted = [f"answers {check.status}" if check.status else "answers"]
        wanted += [f"shows “{self.say(check.contains)}”"] if check.contains else []
        return f"Type `curl -sSi '{address}'`, or open it. It {' and '.join(wanted)}."

    def _message(self, message: Message) -> str:
        subject = f"Subject: {self.say(message.subject)}\n\n" if message.subject else ""
        text = f"{subject}{self.say(message.text)}".rstrip("\n")
        fence = "`" * max(3, 1 + max((len(run) for run in re.findall("`+", text)), default=0))
        where = f", in {message.channel}" if message.channel else ""
        return f"### {message.name}\n\nFor: {message.audience}{where}\n\n{fence}\n{text}\n{fence}\n"

    def _stage(self, stage: Stage) -> Iterator[str]:
        what = [item.text for item in stage.items] + [
            f"{one.name}. {self._question(one.check)}" for one in stage.checks
        ]
        for text in what:
            yield f"{stage.title} ({stage.from_minutes}-{stage.until_minutes} minutes): {text}"


def _minutes(amount: int | None) -> str:
    return "" if amount is None else f"{amount} minute{'' if amount == 1 else 's'}"


def _section(title: str, entries: Iterable[str], *, box: bool = False) -> Iterator[str]:
    lines = [f"- {'[ ] ' if box else ''}{' '.join(entry.split())}" for entry in entries]
    if lines:
        yield f"## {title}\n\n" + "\n".join(lines) + "\n"


def _matrix(one: Definition) -> Iterator[str]:
    """Yield the decision rules as a table."""
    if not one.decisions:
        return
    ways = {Way.THIS: one.name, Way.HOTFIX: "Hotfix", Way.LATER: "Later"}
    yield "## Decision rules\n\n| Issue | Severity | Users | Action | Response time |\n|---|---|---|---|---|"
    for rule in one.decisions:
        above = f"> {rule.above_percent}%" if rule.above_percent is not None else ""
        up_to = f"< {rule.up_to_percent}%" if rule.up_to_percent is not None else ""
        reply = "" if rule.respond_minutes is None else f"{rule.respond_minutes} minutes"
        cells = (rule.issue, rule.severity, f"{above} {up_to}".strip(), ways[rule.choose], reply)
        yield f"| {' | '.join(cell.replace('|', '/') for cell in cells)} |"
    yield ""


def _agreement(one: Definition) -> Iterator[str]:
    yield _rule(one.approvals)
    for severity, rule in one.approvals_by_severity.items():
        yield f"At {severity}: {_rule(rule)}"


def _rule(rule: Approvals) -> str:
    told = f" Tell {_listed(rule.told_after)} afterwards." if rule.told_after else ""
    due = f", within {rule.due_minutes} minutes" if rule.due_minutes else ""
    if rule.nobody:
        return f"Nobody has to approve.{told}"
    if rule.all_of:
        return f"{_listed(rule.all_of)} must approve{due}.{told}"
    return f"{rule.needed} of these: {', '.join(map(role_name, rule.any_of))}{due}.{told}"


def _listed(roles: Sequence[str]) -> str:
    return " + ".join(map(role_name, roles))


def _trigger(trigger: Trigger) -> str:
    limits: Mapping[str, Any] = {
        "above {}": trigger.above,
        "{} % more than usual": trigger.above_usual_percent,
        "for {} minutes": trigger.for_minutes,
        "in {} minutes": trigger.within_minutes,
    }
    measured = " ".join(words.format(value) for words, value in limits.items() if value is not None)
    signal = f"{trigger.signal.replace('_', ' ')} {measured}".strip()
    return f"{trigger.text} ({signal})" if trigger.text and signal else trigger.text or signal


def _contact(one: Contact) -> str:
    role = role_name(one.role) if one.role else ""
    parts = (one.name, "" if role.lower() == one.name.lower() else role, one.reason, one.phone, one.email, one.url)
    return " - ".join(filter(None, parts))


def _link(link: Link) -> str:
    if link.playbook:
        return f"{link.title}: the playbook `{link.playbook}`"
    return f"[{link.title}]({link.url})" if link.url else link.title


def _checklist(one: Checklist) -> Iterator[str]:
    return _section(f"Checklist {one.when} the run: {one.title}", map(_item, one.items), box=True)


def _item(item: ChecklistItem) -> str:
    minutes = item.due_minutes or 0
    due = f"within {minutes} minutes" if minutes else ""
    due = f"within {minutes // 60} hours" if minutes > 60 and minutes % 60 == 0 else due
    due = due or (f"within {item.due_business_days} business days" if item.due_business_days else "")
    proven = f"not where the portal itself has done “{item.proven_by}”" if item.proven_by else ""
    said = ", ".join(filter(None, (item.role and role_name(item.role), due, proven)))
    return f"{item.text} ({said})" if said else item.text
