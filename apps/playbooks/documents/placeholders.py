"""Convert fill-in blanks such as `<deployment-id>`, `[ETA]` or `vX.Y.Z` to template placeholders."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Any

from apps.playbooks.file_format.parse_people import INPUT_NAME_RE

BLANK_RE = re.compile(
    r"<([A-Za-z][\w /%,.'?()-]{0,90})>|\[([A-Za-z][\w /%-]{0,60})\](?!\()|\{([A-Za-z][\w-]{0,60})\}|\b(vX\.Y\.Z)\b"
)
UNFILLED_RE = re.compile(r"\[[A-Z][^\]\n]{1,80}\](?!\()|<[A-Z][A-Z _-]{2,60}>")  # text left for the author to fill in
PRECEDING_LABEL_RE = re.compile(r"(?:^|\n|[.!?] +)([A-Z][\w -]{1,40})(?:: *@?| )$")
SEVERITY_CHOICE_RE = re.compile(r"\[?\bP0/P1(?:/P2)?(?:/P3)?\b\]?")
BRACES_RE = re.compile(r"\{([ ]{0,8}[\w.\[\]!:-]{1,80}[ ]{0,8})\}")
# The label printed for each placeholder, so that a reader can fill it in manually.
PLACEHOLDER_LABELS = {
    "release.version": "version being rolled back",
    "release.reference": "deployment being rolled back",
    "release.commit": "commit being rolled back",
    "release.flags": "release feature flags",
    "target.version": "rollback target version",
    "target.reference": "rollback target deployment",
    "target.commit": "rollback target commit",
    "previous.version": "live version",
    "previous.reference": "live deployment",
    "previous.commit": "live commit",
    "incident.title": "incident title",
    "incident.severity": "incident severity",
    "incident.number": "incident number",
    "incident.url": "incident URL",
    "incident.summary": "incident summary",
    "incident.affected": "incident impact",
    "service.slug": "service slug",
    "service.name": "service name",
    "environment.name": "environment name",
    "environment.url": "public URL",
    "organisation.name": "organisation name",
    "rollback.url": "rollback URL",
    "rollback.requester": "rollback requester",
    "time.now": "current time",
    "now.error_rate": "current error rate",
}
# Labels printed by older versions, which the importer still recognises.
LEGACY_PLACEHOLDER_LABELS = {
    "release.version": "version taken back",
    "release.reference": "deployment taken back",
    "release.commit": "commit taken back",
    "release.flags": "flags of the release",
    "target.version": "version to go back to",
    "target.reference": "deployment to go back to",
    "target.commit": "commit to go back to",
    "incident.title": "what is wrong",
    "incident.severity": "how bad it is",
    "incident.number": "number of the incident",
    "incident.url": "address of the incident",
    "incident.summary": "summary of the incident",
    "incident.affected": "what is affected",
    "service.slug": "short name of the service",
    "service.name": "name of the service",
    "environment.name": "name of the environment",
    "environment.url": "public address",
    "organisation.name": "name of the organisation",
    "rollback.url": "address of the rollback",
    "rollback.requester": "who asked for it",
    "time.now": "time now",
    "now.error_rate": "error rate now",
}
PLACEHOLDER_PATTERNS = (
    *((re.escape(label), name) for name, label in (*PLACEHOLDER_LABELS.items(), *LEGACY_PLACEHOLDER_LABELS.items())),
    (r"prev(ious)?[- ]deployment|deployment[- ](id|url)|[\w-]+-deployment-url", "target.reference"),
    (r"vX\.Y\.Z", "release.version"),
    (r"version", "target.version"),
    (r"commit([-_ ](sha|hash|id))?|sha", "target.commit"),
    (r"issue|brief description|reason", "incident.title"),
    (r"severity", "incident.severity"),
    (r"feature/system|service|system", "service.name"),
    (r"environment", "environment.name"),
    (r"timestamp|now", "time.now"),
)
INPUT_KIND_PATTERNS = ((r"date|time\b|timestamp|scheduled", "time"),)
GENERIC_LABEL_RE = re.compile(r"x%?|date/time|time|name|summary|text|value", re.IGNORECASE)


@dataclass
class BlankConverter:
    """Replaces blanks with placeholders and collects the `inputs` that the proposer must supply."""

    inputs: dict[str, dict[str, Any]] = field(default_factory=dict)

    def to_template(self, text: str, *, is_message: bool = False, required: bool = False) -> str:
        """Return `text` as a template: blanks become placeholders and other braces are escaped.

        Set `is_message` if the send time is known at render time. Set `required` to make new inputs mandatory.
        """
        text = SEVERITY_CHOICE_RE.sub("[severity]", text)
        parts, end = [], 0
        for blank in BLANK_RE.finditer(text):
            parts.append(escape_braces(text[end : blank.start()]))
            parts.append(f"{{{self._resolve_placeholder(blank, text[: blank.start()], is_message, required)}}}")
            end = blank.end()
        return "".join(parts) + escape_braces(text[end:])

    def convert_known(self, text: str) -> str:
        """Convert only the target and release blanks in manual instructions; other blanks stay literal."""
        parts, end = [], 0
        for blank in BLANK_RE.finditer(text):
            blank_text = next(filter(None, blank.groups()))
            placeholder = next(
                (name for pattern, name in PLACEHOLDER_PATTERNS if re.fullmatch(pattern, blank_text, re.IGNORECASE)), ""
            )
            parts.append(escape_braces(text[end : blank.start()]))
            parts.append(
                f"{{{placeholder}}}" if placeholder.startswith(("target.", "release.")) else escape_braces(blank[0])
            )
            end = blank.end()
        return "".join(parts) + escape_braces(text[end:])

    def add_input(self, name: str, title: str, **options: Any) -> str:
        """Declare an input for the proposer and return its placeholder."""
        self.inputs.setdefault(name, {"title": title[:120], **options})
        return f"{{inputs.{name}}}"

    def _resolve_placeholder(self, blank: re.Match[str], preceding_text: str, is_message: bool, required: bool) -> str:
        """Return the placeholder name for a blank. An unrecognised blank is declared as a new input."""
        blank_text = next(filter(None, blank.groups()))
        placeholder = next(
            (name for pattern, name in PLACEHOLDER_PATTERNS if re.fullmatch(pattern, blank_text, re.IGNORECASE)), ""
        )
        if is_message and blank_text.lower() == "time" and preceding_text.rstrip().lower().endswith(" at"):
            placeholder = "time.now"
        if placeholder and (placeholder != "time.now" or is_message):
            return placeholder
        label = PRECEDING_LABEL_RE.search(preceding_text)
        title = (
            label[1]
            if label and GENERIC_LABEL_RE.fullmatch(blank_text)
            else blank_text.replace("_", " ").replace("-", " ")
        )
        name = re.sub(r"[^a-z0-9]+", "_", title.lower()).strip("_")[:40].strip("_")
        name = name if INPUT_NAME_RE.fullmatch(name) else "value"
        kind = next((kind for pattern, kind in INPUT_KIND_PATTERNS if re.search(pattern, title, re.IGNORECASE)), "")
        options = ({"kind": kind} if kind else {}) | ({"required": True} if required else {})
        return self.add_input(name, title[:1].upper() + title[1:], **options).strip("{}")


def escape_braces(text: str) -> str:
    """Escape braces so that they are not read as placeholders."""
    return BRACES_RE.sub(r"{{\1}}", text)
