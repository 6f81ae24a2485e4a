"""Convert fill-in blanks such as `<deployment-id>`, `[ETA]` or `vX.Y.Z` to template placeholders."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from apps.playbooks.definition.placeholders import PLACEHOLDER_LABELS, escape_braces
from apps.playbooks.file_format.fields import MAX_TEXT_LENGTH
from apps.playbooks.file_format.parse_people import INPUT_NAME_RE

MAX_INSTRUCTION_INPUTS = 6  # further blanks stay literal, so that the proposal form stays short
BLANK_RE = re.compile(
    r"<([A-Za-z][\w /%,.'?()-]{0,90})>|\[([A-Za-z][\w /%-]{0,60})\](?!\()|(?<![$%{])\{([A-Za-z][\w-]{0,60})\}"
    r"|\b(vX\.Y\.Z)\b"
)
# The first three alternatives skip Markdown links, JSON strings, and code in languages that use angle brackets.
INSTRUCTION_BLANK_RE = re.compile(
    r"""\[[^\[\]\n]{0,200}\]\([^()\n]{0,500}\)|": ?"[^"\n]{0,200}\""""
    r"|```(?:html|xml|json|[jt]sx?|java|\w+script|c|cpp|csharp|rust|vue)\n[^`]*"
    r"|(?:(?<=\bv)|(?<![A-Za-z0-9<{\\]))<(?P<label>[A-Za-z]\w{0,39}(?:[ -][A-Za-z]\w{0,19}){0,4})>(?![A-Za-z0-9])"
)
HTML_TAG_RE = re.compile(
    r"a|b|br|code|details|div|em|h[1-6r]|i|img|kbd|li|ol|p|pre|span|strong|su[bp]|summary|t[dhr]|ul"
)
# Secrets must not be stored in a plan, and a generic label means something different in each command.
LITERAL_LABEL_RE = re.compile(
    r".*(?:credential|jwt|key|passw|pwd|secret|token|dsn|connection|(?:database|db|redis) ur[il]|\bpass\b).*"
    r"|\w|id|name|value|number|path|file|url|command|none|empty|enter|tab|pending|unknown"
)
GOOD_WORDS = frozenset({"good", "known", "previous", "prev", "stable", "target", "working", "healthy", "rollback"})
BAD_WORDS = frozenset({"bad", "broken", "faulty", "offending", "failing", "problematic"})
COMMIT_WORDS = frozenset({"commit", "sha", "hash"})
NEUTRAL_WORDS = COMMIT_WORDS | {"deployment", "git", "id", "last", "name", "or", "revision", "url", "version"}
# Commands that take the hosting provider's deployment ID. Kubernetes and Helm are absent on purpose: Kubernetes
# renumbers a revision that is reused, and the environment may track the Deployment rather than the Helm release.
REFERENCE_COMMAND_RE = re.compile(r"(?:--to-revisions[= ]|vercel (?:rollback|promote|alias set) |wrangler rollback )\Z")
GIT_COMMAND_RE = re.compile(r"git (revert|checkout|reset)(?: -[\w-]{1,20}(?: \d)?){0,4} \Z")
GITOPS_RE = re.compile(r"gitops|argo ?cd|\bflux\b", re.IGNORECASE)  # its commits are in another repository
PRECEDING_LABEL_RE = re.compile(r"(?:^|\n|[.!?] )[-*• ]{0,4}([A-Z][\w -]{1,40})\*{0,2}:\*{0,2} {0,4}@?\Z")
SEVERITY_CHOICE_RE = re.compile(r"\[?\bP0/P1(?:/P2)?(?:/P3)?\b\]?")
PLACEHOLDER_PATTERNS = (
    *((re.escape(label), name) for name, label in PLACEHOLDER_LABELS.items()),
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
TIME_LABEL_RE = re.compile(r"\bdate|time\b|timestamp|scheduled", re.IGNORECASE)
VARIABLE_LABEL_RE = re.compile(r"(?:[a-z]|x{2,3}) ?%?", re.IGNORECASE)  # [X], [Y], [XX%]
GENERIC_LABEL_RE = re.compile(r"date/time|time|name|summary|text|value", re.IGNORECASE)


@dataclass
class BlankConverter:
    """Replaces blanks with placeholders and collects the `inputs` that they need."""

    inputs: dict[str, dict[str, object]] = field(default_factory=dict)

    def to_template(self, text: str) -> str:
        """Return a message as a template: blanks become placeholders and other braces are escaped."""
        text = SEVERITY_CHOICE_RE.sub("[severity]", text)
        parts, end = [], 0
        for blank in BLANK_RE.finditer(text):
            parts += [escape_braces(text[end : blank.start()]), self._convert_message_blank(blank)]
            end = blank.end()
        return "".join(parts) + escape_braces(text[end:])

    def convert_instructions(self, markdown: str) -> str:
        """Return the instructions of a manual step as a template.

        A `<BLANK>` becomes a release placeholder if that is the value its command needs. Otherwise it becomes an
        optional input that defaults to the blank itself, or stays literal.
        """
        escaped, inputs = escape_braces(markdown), dict(self.inputs)
        closed_tags = set(re.findall(r"</([\w-]{1,40})>", markdown))
        is_gitops = bool(GITOPS_RE.search(markdown))

        def convert(blank: re.Match[str]) -> str:
            tag = (blank["label"] or "").partition(" ")[0]
            if not tag or tag in closed_tags or HTML_TAG_RE.fullmatch(tag):
                return blank[0]
            label = re.sub(r"[_-]+", " ", re.sub(r"(?<=[a-z])(?=[A-Z])", " ", blank["label"])).strip().lower()
            placeholder = _find_release_placeholder(label, blank)
            if placeholder and not (is_gitops and placeholder.endswith(".commit")):
                return f"{{{placeholder}}}"
            name = label.replace(" ", "_")
            if LITERAL_LABEL_RE.fullmatch(label) or not INPUT_NAME_RE.fullmatch(name):
                return blank[0]
            title = re.sub(r"[_-]+", " ", blank["label"])  # keeps the author's capitals, as in “ECR URL”
            if name not in inputs and sum("default" in spec for spec in inputs.values()) < MAX_INSTRUCTION_INPUTS:
                inputs[name] = {"title": title[:1].upper() + title[1:], "default": blank[0]}
            return f"{{inputs.{name}}}" if "default" in inputs.get(name, ()) else blank[0]

        template = INSTRUCTION_BLANK_RE.sub(convert, escaped)
        if len(escaped) <= MAX_TEXT_LENGTH < len(template):
            return escaped
        self.inputs.update(inputs)
        return template

    def _convert_message_blank(self, blank: re.Match[str]) -> str:
        """Return the placeholder for a blank. An unrecognised blank is declared as a new input."""
        label = next(filter(None, blank.groups()))
        before, after = _get_text_before(blank), _get_text_after(blank)
        if label.lower() == "time" and before.rstrip().lower().endswith(" at"):
            return "{time.now}"
        for pattern, placeholder in PLACEHOLDER_PATTERNS:
            if re.fullmatch(pattern, label, re.IGNORECASE):
                return f"{{{placeholder}}}"
        if blank[0].startswith("[") and label.isupper() and before[-1:] in ("", "\n") and re.match(r" \w", after):
            return blank[0]  # a tag such as “[RESOLVED] Checkout works again”
        title = _derive_input_title(label, before, after)
        name = re.sub(r"[^a-z0-9]+", "_", title.lower()).strip("_")[:40].strip("_")
        name = name if INPUT_NAME_RE.fullmatch(name) else "value"
        kind = {"kind": "time"} if TIME_LABEL_RE.search(title) and not VARIABLE_LABEL_RE.fullmatch(label) else {}
        self.inputs.setdefault(name, {"title": title[:1].upper() + title[1:], **kind})
        return f"{{inputs.{name}}}"


def _get_text_before(blank: re.Match[str]) -> str:
    return blank.string[max(0, blank.start() - 80) : blank.start()]


def _get_text_after(blank: re.Match[str]) -> str:
    return blank.string[blank.end() : blank.end() + 40]


def _derive_input_title(label: str, before: str, after: str) -> str:
    """Name a blank by its label or, if that says nothing, by the text around it."""
    is_variable = VARIABLE_LABEL_RE.fullmatch(label)
    if (is_variable or GENERIC_LABEL_RE.fullmatch(label)) and (field_label := PRECEDING_LABEL_RE.search(before)):
        return field_label[1]
    if not is_variable:
        return label.replace("_", " ").replace("-", " ")
    if unit := re.match(r" (seconds|minutes|hours|days|users|customers|requests)\b", after):
        return f"Number of {unit[1]}"
    noun = "Percentage" if "%" in label + after[:1] else "Text"
    words = re.findall(r"\w+", re.split(r"[\n.,;\]>}]", before)[-1])[-3:]
    return f"{noun} after “{' '.join(words)}”" if words else noun


def _find_release_placeholder(label: str, blank: re.Match[str]) -> str:
    """Return the placeholder that is certain to hold the value of a blank, or an empty string."""
    for name, printed_label in PLACEHOLDER_LABELS.items():
        if label == printed_label and name.startswith(("target.", "release.")):
            return name
    words = set(label.split())
    before, after = _get_text_before(blank), _get_text_after(blank)
    is_good, is_bad = bool(words & GOOD_WORDS), bool(words & BAD_WORDS)
    is_ambiguous = words - GOOD_WORDS - BAD_WORDS - NEUTRAL_WORDS or (is_good and is_bad)
    is_part_of_word = before.endswith(("v", "-", "_"))
    if is_ambiguous or is_part_of_word:
        return ""
    if REFERENCE_COMMAND_RE.search(before):
        return "" if is_bad or re.match(r"=(?!100\b)|[-.\w]", after) else "target.reference"
    if not words & COMMIT_WORDS:
        return ""
    git_command = GIT_COMMAND_RE.search(before)
    if git_command and git_command[1] == "revert":
        return _find_revert_placeholder(after, is_good=is_good)
    if is_bad:
        return "release.commit"
    is_checked_out = git_command and not after.startswith(("^", "~"))
    return "target.commit" if is_good or is_checked_out else ""


def _find_revert_placeholder(after: str, *, is_good: bool) -> str:
    """Return the placeholder for the commit in `git revert`. A range starts at the last good commit."""
    if after.startswith((".", "^", "~")) and after[1:2].strip():
        return "target.commit" if is_good and after.startswith("..") else ""
    return "" if is_good else "release.commit"
