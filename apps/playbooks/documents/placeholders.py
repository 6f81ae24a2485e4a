"""Gaps that people fill in by hand, such as `<deployment-id>`, `[ETA]` or `vX.Y.Z`, become placeholders."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Any

from apps.playbooks.file_format.parse_people import INPUT_NAME

GAP = re.compile(
    r"<([A-Za-z][\w /%,.'?()-]{0,90})>|\[([A-Za-z][\w /%-]{0,60})\](?!\()|\{([A-Za-z][\w-]{0,60})\}|\b(vX\.Y\.Z)\b"
)
UNFILLED = re.compile(r"\[[A-Z][^\]\n]{1,80}\](?!\()|<[A-Z][A-Z _-]{2,60}>")  # what an author meant to write later
LABEL = re.compile(r"(?:^|\n|[.!?] +)([A-Z][\w -]{1,40})(?:: *@?| )$")
SEVERITIES = re.compile(r"\[?\bP0/P1(?:/P2)?(?:/P3)?\b\]?")
BRACES = re.compile(r"\{([ ]{0,8}[\w.\[\]!:-]{1,80}[ ]{0,8})\}")
# What stands on paper for a placeholder, so that a person can fill it in.
WORDS = {
    "release.version": "version taken back",
    "release.reference": "deployment taken back",
    "release.commit": "commit taken back",
    "release.flags": "flags of the release",
    "target.version": "version to go back to",
    "target.reference": "deployment to go back to",
    "target.commit": "commit to go back to",
    "previous.version": "live version",
    "previous.reference": "live deployment",
    "previous.commit": "live commit",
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
KNOWN = (
    *((re.escape(words), name) for name, words in WORDS.items()),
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
KINDS = ((r"date|time\b|timestamp|scheduled", "time"),)
VAGUE = re.compile(r"x%?|date/time|time|name|summary|text|value", re.IGNORECASE)


@dataclass
class Gaps:
    """Fills texts with placeholders, and remembers what the proposer has to be asked (`inputs`)."""

    inputs: dict[str, dict[str, Any]] = field(default_factory=dict)

    def fill(self, text: str, *, sent: bool = False, needed: bool = False) -> str:
        """Return a text as a template: its gaps are placeholders, its other braces stay what they are.

        `sent` is for messages, where the moment of sending is known; `needed` is for what no step can do without.
        """
        text = SEVERITIES.sub("[severity]", text)
        parts, end = [], 0
        for gap in GAP.finditer(text):
            parts.append(literal(text[end : gap.start()]))
            parts.append(f"{{{self._placeholder(gap, text[: gap.start()], sent, needed)}}}")
            end = gap.end()
        return "".join(parts) + literal(text[end:])

    def fill_known(self, text: str) -> str:
        """Return a text for a person who does something: what the portal knows is filled in, the rest stays."""
        parts, end = [], 0
        for gap in GAP.finditer(text):
            word = next(filter(None, gap.groups()))
            known = next((name for words, name in KNOWN if re.fullmatch(words, word, re.IGNORECASE)), "")
            parts.append(literal(text[end : gap.start()]))
            parts.append(f"{{{known}}}" if known.startswith(("target.", "release.")) else literal(gap[0]))
            end = gap.end()
        return "".join(parts) + literal(text[end:])

    def ask(self, name: str, title: str, **more: Any) -> str:
        """Return the placeholder of something that the proposer fills in."""
        self.inputs.setdefault(name, {"title": title[:120], **more})
        return f"{{inputs.{name}}}"

    def _placeholder(self, gap: re.Match[str], before: str, sent: bool, needed: bool) -> str:
        word = next(filter(None, gap.groups()))
        known = next((name for words, name in KNOWN if re.fullmatch(words, word, re.IGNORECASE)), "")
        if sent and word.lower() == "time" and before.rstrip().lower().endswith(" at"):
            known = "time.now"
        if known and (known != "time.now" or sent):
            return known
        label = LABEL.search(before)
        title = label[1] if label and VAGUE.fullmatch(word) else word.replace("_", " ").replace("-", " ")
        name = re.sub(r"[^a-z0-9]+", "_", title.lower()).strip("_")[:40].strip("_")
        name = name if INPUT_NAME.fullmatch(name) else "value"
        kind = next((kind for words, kind in KINDS if re.search(words, title, re.IGNORECASE)), "")
        more = ({"kind": kind} if kind else {}) | ({"required": True} if needed else {})
        return self.ask(name, title[:1].upper() + title[1:], **more).strip("{}")


def literal(text: str) -> str:
    """Return a text whose braces mean themselves in a template."""
    return BRACES.sub(r"{{\1}}", text)
