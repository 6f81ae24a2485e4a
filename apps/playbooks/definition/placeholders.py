"""Finds placeholders such as `{release.version}`. The names are a fixed list, and nothing is evaluated.

`release` is the release being rolled back, `previous` the deployment that is live before the run, and `target` the one
that the run switches to. `{{release.version}}` escapes to the literal `{release.version}`. The braces of shell
variables, JSONPath, awk, Go templates and GitHub expressions are literal text.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Mapping
from difflib import get_close_matches

TEXT, LIST = "text", "list"
PLACEHOLDER_DESCRIPTIONS: Mapping[str, str] = {
    "release.version": "Version of the release that is being rolled back",
    "release.reference": "Deployment ID of the release that is being rolled back",
    "release.commit": "Commit of the release that is being rolled back",
    "release.flags": "Feature flags that the release changed",
    "target.version": "Version that the run switches to",
    "target.reference": "Deployment ID of the rollback target",
    "target.commit": "Commit of the rollback target",
    "previous.version": "Version that is live before the run",
    "previous.reference": "Deployment ID of what is live before the run",
    "previous.commit": "Commit of what is live before the run",
    "incident.title": "Incident title",
    "incident.severity": "Incident severity",
    "incident.number": "Incident number",
    "incident.url": "URL of the incident",
    "incident.summary": "Incident summary",
    "incident.affected": "Affected components, or the service name",
    "service.slug": "Service slug",
    "service.name": "Service name",
    "environment.name": "Environment name",
    "environment.url": "Public URL of the environment",
    "organisation.name": "Organisation name",
    "rollback.url": "URL of the rollback",
    "rollback.requester": "Who proposed the rollback",
    "playbook.name": "Playbook name",
    "playbook.update_cadence_minutes": "Minutes between status updates",
    "time.now": "Time of sending (messages and checklists only)",
    "now.error_rate": "Current error rate (message templates only)",
}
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
PLACEHOLDER_TYPES: Mapping[str, str] = {**dict.fromkeys(PLACEHOLDER_DESCRIPTIONS, TEXT), "release.flags": LIST}
MEASURED_PLACEHOLDERS = frozenset({"now.error_rate"})  # read while a message is composed; not for steps
SEND_TIME_PLACEHOLDERS = frozenset({"time.now", *MEASURED_PLACEHOLDERS})  # known only at send time; never in a plan
# A public update never discloses these.
INTERNAL_PLACEHOLDERS = frozenset(
    {f"{prefix}.{name}" for prefix in ("release", "previous", "target") for name in ("reference", "commit")}
    | {"release.flags", "incident.summary", "rollback.url", "rollback.requester", "playbook.name"}
)
_BRACES_RE = re.compile(r"\{\{(?P<escaped>[ \w.\[\]!:-]{1,80})\}\}|\{(?P<name>[ \w.\[\]!:-]{1,80})\}")
_NAMESPACES = "|".join(sorted({name.partition(".")[0] for name in PLACEHOLDER_TYPES} | {"inputs"}))
# Meant as a placeholder, and therefore reported if it is unknown: `{target.verison}`, `{target_version}`.
_NAME_RE = re.compile(rf"(?:[\w-]+\.\w|(?:{_NAMESPACES})(?![a-z]))\S*")
_GITHUB_EXPRESSION_RE = re.compile(r" |(?:github|matrix|needs|runner|secrets|steps|vars)\.")
_GO_ACTION_RE = re.compile(r" +\.|\.[A-Z]| *[^ ]+ +[^ ]")  # {{ .name }}, {{.Names}}, {{json .State}}
_GO_TEMPLATE_RE = re.compile(r"-template\b|\{\{-? ?(?:if|range|with) ")


def iter_names(template: str) -> Iterator[str]:
    """Yield every placeholder name in a string as written, whether or not it is known."""
    return (match["name"] for match in scan(template) if match["name"])


def iter_escapes(template: str) -> Iterator[re.Match[str]]:
    """Yield every `{{text}}` that is rendered as `{text}`. The group `escaped` is the text."""
    return (match for match in scan(template) if match["escaped"])


def escape_braces(text: str) -> str:
    """Return the template that renders as `text`. Braces are added only where they are needed."""
    return _replace(text, lambda match: f"{{{match[0]}}}")


def iter_nested_names(value: object) -> Iterator[str]:
    """Yield every placeholder name in the strings and keys of a nested structure of mappings, lists and scalars."""
    if isinstance(value, str):
        yield from iter_names(value)
    elif isinstance(value, Mapping):
        for key, child in value.items():
            yield from (name for name in iter_names(str(key)) if is_reserved(name))
            yield from iter_nested_names(child)
    elif isinstance(value, (list, tuple)):
        for child in value:
            yield from iter_nested_names(child)


def get_name_error(name: str, inputs: Collection[str]) -> str:
    """Return an error message if the placeholder cannot be used, or "" if it can."""
    is_declared_input = name.startswith("inputs.") and name.removeprefix("inputs.") in inputs
    if name in PLACEHOLDER_TYPES or is_declared_input:
        return ""
    if name != name.strip():
        return f"Remove the spaces inside the braces: {{{name.strip()}}}."
    if name.startswith("inputs."):
        return f"{{{name}}} is not declared under inputs."
    suggestions = get_close_matches(name, PLACEHOLDER_TYPES, n=1, cutoff=0.8)
    hint = f" Did you mean {{{suggestions[0]}}}?" if suggestions else ""
    return f"Unknown placeholder {{{name}}}.{hint} Use double braces for literal text."


def is_reserved(name: str) -> bool:
    """Return whether `{name}` is a placeholder, or a misspelling of one, even in text that may quote code."""
    name = name.strip()
    return bool(re.match(rf"(?:{_NAMESPACES})\.", name) or get_close_matches(name, PLACEHOLDER_TYPES, cutoff=0.85))


def to_template(text: str) -> str:
    """Return the template for free text, such as a checklist item, in which only reserved names are placeholders."""
    return _replace(text, lambda match: match[0] if _is_reserved_match(match) else f"{{{match[0]}}}")


def escape_reserved(text: str) -> str:
    """Return the free text that renders as `text`, so that rendered text is not filled a second time."""
    return _replace(text, lambda match: f"{{{match[0]}}}" if _is_reserved_match(match) else match[0])


def _is_reserved_match(match: re.Match[str]) -> bool:
    return is_reserved(match["name"] or match["escaped"])


def scan(template: str) -> Iterator[re.Match[str]]:
    """Yield each `{placeholder}` and `{{escaped literal}}`, skipping the braces of shell, GitHub or Go syntax."""
    for line in re.finditer(r".+", template):
        is_go_template = bool(_GO_TEMPLATE_RE.search(line.group()))
        for match in _BRACES_RE.finditer(template, line.start(), line.end()):
            start, end = match.span()
            previous_char = template[start - 1 : start]
            next_char = template[end : end + 1]
            if match["name"]:  # {name}
                is_playbook_syntax = _is_placeholder(match["name"], previous_char)
            else:  # {{escaped}}
                # `{{{text}}}` always counts as an escape, whatever the text looks like.
                has_triple_braces = previous_char == "{" and next_char == "}"
                is_playbook_syntax = has_triple_braces or _is_escape(match["escaped"], previous_char, is_go_template)
            if is_playbook_syntax:
                yield match


def _is_placeholder(name: str, prefix: str) -> bool:
    """Return whether `{name}` is meant as a placeholder, even a misspelt one. `prefix` is the character before it."""
    is_known = name.strip() in PLACEHOLDER_TYPES or bool(re.fullmatch(r"inputs\.\w+", name.strip()))
    if prefix in {"$", "%"}:  # `${inputs.amount}` is a dollar sign and a placeholder, but `${HOST}` is a variable
        return is_known and " " not in name
    return is_known or bool(_NAME_RE.fullmatch(name))


def _is_escape(text: str, previous_char: str, is_go_template: bool) -> bool:
    """Return whether `{{text}}` is an escaped `{text}`, rather than GitHub Actions or Go template syntax.

    `is_go_template` means that the rest of the line shows it to be a Go template.
    """
    if previous_char == "$":
        # `${{ secrets.TOKEN }}` is GitHub Actions syntax, but existing playbooks write `${{HOST}}` to mean `${HOST}`.
        is_github_expression = _GITHUB_EXPRESSION_RE.match(text) or " " in text
        return not is_github_expression
    if _GO_ACTION_RE.match(text):  # unmistakable Go template syntax, such as `{{json .State}}`
        return False
    if not is_go_template:
        return True
    # Within a Go template, `{{.name}}`, `{{else}}` and `{{end}}` are Go syntax too.
    is_go_field_or_keyword = re.match(r"\.| ?(?:else|end) ?$", text)
    return not is_go_field_or_keyword


def _replace(template: str, render: Callable[[re.Match[str]], str]) -> str:
    """Replace each placeholder and escape in the template with the result of `render`."""
    parts = []
    end = 0
    for match in scan(template):
        parts += [template[end : match.start()], render(match)]
        end = match.end()
    return "".join(parts) + template[end:]
