"""Labels and help texts for playbook fields, used on pages and in schema hints.

Plain top-level fields declare theirs in `playbook.Definition`. Keys are field names; a qualified key such as
`checklists.title` overrides the bare name.
"""

from __future__ import annotations

from apps.playbooks.definition.playbook import get_plain_fields
from apps.playbooks.definition.vocabulary import OnFailure

FIELD_LABELS: dict[str, tuple[str, str]] = {
    "name": ("Name", ""),
    "links": ("What to read beside it", ""),
    "contacts": ("Whom to call", ""),
    "fits": ("Who it is written for", "For other services it is offered last, and advised only where nothing else is."),
    "organisations": ("Organisations", "Short names, one a line. None means all."),
    "services": ("Services", "Short names, one a line. None means all."),
    "triggers": ("What should make you think of it", "A sentence, or a number that is too high."),
    "decisions": ("When this is the way to go", "Its rows of the decision matrix of your organisation."),
    "inputs": ("What the proposer fills in", "Reached in texts as {inputs.name}."),
    "approvals": ("Who must approve", ""),
    "steps.approvals": (
        "Who must approve before it begins",
        "Asked when its turn comes.",
    ),
    "by_severity": ("Another rule by severity", ""),
    "who": ("Who", ""),
    "voters": ("Roles", ""),
    "needed": ("How many of them", ""),
    "due_minutes": ("Others are told after, in minutes", ""),
    "expires_minutes": ("The request expires after, in minutes", "Nothing has been changed then."),
    "told_after": ("Told afterwards", "Where nobody had to approve."),
    "ladder": ("Who is called while nobody has decided", ""),
    "ladder.minutes": ("After, in minutes", ""),
    "roles": ("Roles", ""),
    "recovery": ("What it costs and gives", "So that people can compare it with others."),
    "usual_minutes": ("All is well after, in minutes", "Usually."),
    "downtime_minutes": ("Nobody can work for, in minutes", ""),
    "reach": ("What it rolls back", ""),
    "data_loss": ("Is anything that people wrote gone?", ""),
    "impact": ("What people notice", ""),
    "best_for": ("Best for", ""),
    "losses": ("What is gone afterwards", "Approvers accept each one by name."),
    "targets": ("What the team wants to reach", ""),
    "notice_minutes": ("Noticed within, in minutes", ""),
    "decide_minutes": ("Decided within, in minutes", ""),
    "recover_minutes": ("Gone back within, in minutes", ""),
    "close_minutes": ("Closed within, in minutes", ""),
    "only_if": ("Only if all of this is so", "Otherwise the plan leaves the step out."),
    "turns_on": ("Switches on", "A short name, which a later step switches off again."),
    "turns_off": ("Switches off", "The name that an earlier step switched on."),
    "usual_seconds": ("Usually takes, in seconds", ""),
    "risk": ("Risk", ""),
    "changes": ("What is different afterwards", ""),
    "expect": ("What people see when it has worked", ""),
    "verification": ("Prove again that all is well", "Times after the run."),
    "from_minutes": ("From, in minutes after the run", ""),
    "until_minutes": ("Until, in minutes after the run", ""),
    "checks": ("What the portal asks then", ""),
    "check": ("The question", "An address, or something that a connection can answer."),
    "items": ("What people tick", ""),
    "checklists": ("Checklists", ""),
    "when": ("When", ""),
    "messages": ("Texts ready to send", "Placeholders in braces are filled when it is sent."),
    "audience": ("For whom", ""),
    "channel": ("Where", "For example #status."),
    "subject": ("Subject", ""),
    "title": ("Title", ""),
    "url": ("Address", "It begins with https://"),
    "playbook": ("Or another playbook", ""),
    "role": ("Role", ""),
    "reason": ("What for", ""),
    "phone": ("Phone", ""),
    "email": ("Email", ""),
    "text": ("Text", ""),
    "signal": ("Or what is measured", "For example error_rate_percent."),
    "above": ("Too high above", ""),
    "above_usual_percent": ("Or so many percent above usual", ""),
    "for_minutes": ("For, in minutes", ""),
    "within_minutes": ("Counted within, in minutes", ""),
    "level": ("How loud", ""),
    "triggers.use": ("Where the number is read", ""),
    "triggers.with": ("What the check is told", ""),
    "issue": ("What is the matter", "As people say it."),
    "wrong": ("What people see", "None means whatever it is."),
    "above_percent": ("More than this share of users, in %", ""),
    "up_to_percent": ("At most this share of users, in %", ""),
    "fix_above_minutes": ("A fix takes longer than, in minutes", ""),
    "severity": ("Then it is", ""),
    "choose": ("Then choose", ""),
    "respond_minutes": ("Somebody begins within, in minutes", ""),
    "required": ("Must be filled in", ""),
    "default": ("Filled in already", ""),
    "choices": ("Choices", "One a line."),
    "id": ("Short name", "Made from the text where it is empty."),
    "losses.name": ("Short name", "Made from the text where it is empty."),
    "inputs.name": ("Short name", "Small letters, digits and underscores."),
    "due_business_days": ("Or within, in business days", ""),
    "items.due_minutes": ("Within, in minutes", ""),
    "proven_by": ("Not needed once this step of the run has succeeded", "The name of the step."),
    "path": ("Path under the public address", "For example /api/health."),
    "check.url": ("Or a whole address", ""),
    "method": ("How it is asked", ""),
    "status": ("Wanted status", "Without it every answer between 200 and 299 counts."),
    "contains": ("Wanted in the answer", ""),
    "within_seconds": ("Must hold within, in seconds", ""),
    "holds_minutes": ("Must stay so for, in minutes", ""),
    "check.use": ("Or ask a connection", ""),
}


CHOICE_LABELS: dict[str, str] = {
    "rollback": "Back", "forward": "Forward again", "feature": "One feature", "settings": "Settings",
    "application": "The application", "data": "Data", "never": "Never", "possible": "Possibly", "always": "Always",
    "this": "This playbook", "hotfix": "A fix at once", "later": "A fix later", "sign-in": "Signing in",
    "internal": "The team", "stakeholder": "Stakeholders", "public": "Everybody", "yes_no": "Yes or no",
    "safe": "Safe", "disruptive": "People notice it", "destructive": "Cannot be undone",
    "before": "Before the run", "during": "During the run", "after": "After the run",
}  # fmt: skip


def get_label_and_hint(path: str) -> tuple[str, str]:
    """Return the label and hint for a field path without indexes, such as `checklists.items.text`."""
    parts, plain_specs = path.split("."), get_plain_fields()
    for key in (".".join(parts[-2:]), parts[-1]):
        if key in FIELD_LABELS:
            return FIELD_LABELS[key]
    if parts[-1] in plain_specs:
        return plain_specs[parts[-1]].label, plain_specs[parts[-1]].hint
    return parts[-1].replace("_", " ").capitalize(), ""


def get_choice_label(choice: str) -> str:
    """Return the display label of a playbook enum value."""
    return CHOICE_LABELS.get(choice, choice if choice[:1].isupper() else choice.replace("_", " ").capitalize())


ON_FAILURE_LABELS = {
    OnFailure.HALT: "Stop and ask",
    OnFailure.CONTINUE: "Go on",
    OnFailure.COMPENSATE: "Undo completed steps",
}
