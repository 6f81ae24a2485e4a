"""Labels and help texts for playbook fields, used in the editor and in descriptions of changes.

Plain top-level fields declare theirs in `playbook.Definition`. Keys are field names; a qualified key such as
`checklists.title` overrides the bare name.
"""

from __future__ import annotations

from typing import NamedTuple

from apps.playbooks.definition.playbook import get_plain_fields
from apps.playbooks.definition.vocabulary import OnFailure


class Label(NamedTuple):
    title: str
    hint: str


FIELD_LABELS: dict[str, tuple[str, str]] = {
    "name": ("Name", ""),
    "links": ("Related links", ""),
    "contacts": ("Contacts", ""),
    "fits": (
        "Scope",
        "For other services, this playbook is listed last and recommended only if no other playbook applies.",
    ),
    "organisations": ("Organisations", "Select none for all organisations."),
    "services": ("Services", "Select none for all services."),
    "triggers": ("Triggers", "A description or a metric threshold."),
    "decisions": (
        "Decision rules",
        "Rows that this playbook adds to the decision matrix for the services in scope.",
    ),
    "inputs": ("Inputs", "Filled in by the requester. Reference them as {inputs.name}."),
    "approvals": ("Required approvers", "Rules under Settings → Approval rules also apply."),
    "steps.approvals": (
        "Step approval",
        "Requested when the run reaches this step.",
    ),
    "by_severity": ("Overrides by severity", ""),
    "who": ("Approval mode", ""),
    "voters": ("Roles", ""),
    "needed": ("Approvals required", "From different users, who can have the same role."),
    "due_minutes": ("Escalate after (minutes)", ""),
    "expires_minutes": ("Request expiry (minutes)", "Nothing is changed if the request expires."),
    "told_after": ("Roles notified afterwards", "Applies when no approval is required."),
    "ladder": ("Escalation policy", ""),
    "ladder.minutes": ("Delay (minutes)", ""),
    "roles": ("Roles", ""),
    "recovery": ("Recovery profile", "Used to compare playbooks."),
    "usual_minutes": ("Typical recovery time (minutes)", ""),
    "downtime_minutes": ("Downtime (minutes)", ""),
    "reach": ("Rollback scope", ""),
    "data_loss": ("Risk of data loss", ""),
    "impact": ("User impact", ""),
    "best_for": ("Best for", ""),
    "losses": ("Data loss", "Approvers must accept each item."),
    "targets": ("Targets", ""),
    "notice_minutes": ("Time to declare (minutes)", ""),
    "decide_minutes": ("Time to decide (minutes)", ""),
    "recover_minutes": ("Rollback duration (minutes)", ""),
    "close_minutes": ("Time to close (minutes)", ""),
    "only_if": ("Conditions", ""),
    "steps.name": ("Step name", ""),
    "human": ("Instructions", "What to do and what to expect. Defaults to the step's name."),
    "on_failure": ("On failure", ""),
    "turns_on": ("Enables", "A temporary state that a later step disables, in one lowercase word such as maintenance."),
    "turns_off": ("Disables", ""),
    "usual_seconds": ("Typical duration (seconds)", ""),
    "gives_up_seconds": ("Timeout (seconds)", ""),
    "evidence": ("Requires evidence", ""),
    "restores": ("Restores a database", ""),
    "reverses_migrations": ("Reverses migrations", "The IDs that releases report, one per line."),
    "replaces": ("Original instructions", ""),
    "risk": ("Risk", ""),
    "changes": ("Effect", ""),
    "expect": ("Expected result", ""),
    "verification": ("Follow-up checks", "Times are relative to the end of the run."),
    "from_minutes": ("Start (minutes after the run)", ""),
    "until_minutes": ("End (minutes after the run)", ""),
    "checks": ("Automated checks", ""),
    "check": ("Check", "An HTTP check or a provider check."),
    "items": ("Checklist items", ""),
    "checklists": ("Checklists", ""),
    "when": ("Phase", ""),
    "messages": ("Message templates", "Placeholders in braces are replaced when the message is sent."),
    "audience": ("Audience", ""),
    "channel": ("Channel", "For example #status."),
    "subject": ("Subject", "Shown in the print view."),
    "title": ("Title", ""),
    "url": ("URL", "Must start with https://"),
    "playbook": ("Linked playbook", ""),
    "role": ("Role", ""),
    "reason": ("Purpose", ""),
    "phone": ("Phone", ""),
    "email": ("Email", ""),
    "text": ("Text", ""),
    "signal": ("Metric", "For example error_rate_percent."),
    "above": ("Threshold", ""),
    "above_usual_percent": ("Threshold above baseline (%)", ""),
    "for_minutes": ("Sustained for (minutes)", ""),
    "within_minutes": ("Evaluation window (minutes)", ""),
    "level": ("Alert level", ""),
    "triggers.use": ("Data source", ""),
    "triggers.with": ("Check parameters", ""),
    "issue": ("Issue", "A short description."),
    "wrong": ("Symptoms", "Leave empty to match any symptom."),
    "above_percent": ("Affected users, more than (%)", ""),
    "up_to_percent": ("Affected users, at most (%)", ""),
    "error_rate_above_percent": ("Error rate, more than (%)", "Never matches while the error rate is unknown."),
    "error_rate_up_to_percent": ("Error rate, at most (%)", ""),
    "fix_above_minutes": ("Time to fix, more than (minutes)", ""),
    "severity": ("Severity", ""),
    "choose": ("Recommended action", ""),
    "respond_minutes": ("Response time (minutes)", ""),
    "required": ("Required", ""),
    "default": ("Default value", ""),
    "choices": ("Choices", "One per line."),
    "id": ("Slug", ""),
    "losses.name": ("Slug", ""),
    "inputs.name": ("Placeholder name", "Lowercase letters, digits and underscores."),
    "inputs.kind": ("Type", ""),
    "due_business_days": ("Due within (business days)", ""),
    "items.due_minutes": ("Due within (minutes)", ""),
    "proven_by": ("Verified by step", "No one has to check the item off if that step succeeds."),
    "path": ("Path", "Relative to the public URL, for example /api/health."),
    "check.url": ("Full URL (instead of a path)", ""),
    "method": ("HTTP method", ""),
    "status": ("Expected status code", "Defaults to any 2xx status."),
    "contains": ("Expected response text", ""),
    "header": ("Expected headers", ""),
    "json": ("Expected response fields", ""),
    "within_seconds": ("Must pass within (seconds)", ""),
    "holds_minutes": ("Must keep passing for (minutes)", ""),
    "check.use": ("Provider check (instead of a URL)", ""),
}


ON_FAILURE_LABELS = {
    OnFailure.HALT: "Stop the run",
    OnFailure.ASK: "Stop and ask",
    OnFailure.CONTINUE: "Continue",
    OnFailure.COMPENSATE: "Undo completed steps",
}
CHOICE_LABELS: dict[str, str] = {
    "rollback": "Roll back", "forward": "Roll forward", "feature": "Single feature", "settings": "Settings",
    "application": "Application", "data": "Data", "never": "Never", "possible": "Possible", "always": "Always",
    "this": "This playbook", "hotfix": "Hotfix", "later": "Fix later", "sign-in": "Sign-in",
    "internal": "Team", "stakeholder": "Stakeholders", "public": "Public", "yes_no": "Yes or no",
    "safe": "Safe", "disruptive": "Disruptive", "destructive": "Irreversible",
    "before": "Before the run", "during": "During the run", "after": "After the run",
    **{str(choice): label for choice, label in ON_FAILURE_LABELS.items()},
}  # fmt: skip


def get_label(path: str) -> Label:
    """Return the label for a field path without indexes, such as `checklists.items.text`."""
    segments = path.split(".")
    name = segments[-1]
    qualified_name = ".".join(segments[-2:])  # such as `items.text`, which overrides `text`
    for key in (qualified_name, name):
        if key in FIELD_LABELS:
            return Label(*FIELD_LABELS[key])
    if plain_field := get_plain_fields().get(name):  # simple top-level fields declare their own label
        return Label(plain_field.label, plain_field.hint)
    return Label(name.replace("_", " ").capitalize(), "")


def get_choice_label(choice: str) -> str:
    return CHOICE_LABELS.get(choice, choice if choice[:1].isupper() else choice.replace("_", " ").capitalize())
