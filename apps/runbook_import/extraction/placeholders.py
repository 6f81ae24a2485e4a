"""Convert fill-in blanks such as `<deployment-id>`, `[ETA]` or `vX.Y.Z` to template placeholders."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from apps.playbooks.definition import PLACEHOLDER_LABELS, escape_braces
from apps.playbooks.file_format import INPUT_NAME_RE, MAX_TEXT_LENGTH
from apps.runbook_import.text.blocks import Block
from apps.runbook_import.text.plain_text import block_to_text, cache_per_block, strip_markdown

MAX_INSTRUCTION_INPUTS = 6  # further blanks stay literal, so that the proposal form stays short
UPDATE_INTERVAL_RE = re.compile(r"(update\w*[^.\n]{0,40}?\b(?:in|every) +)(?P<minutes>[0-9]{1,3})( minutes?)", re.I)
QUOTED_MESSAGE_RE = re.compile(r"(?:([^:\n]{2,80}): *)?[\"“](.+)[\"”]\.?", re.DOTALL)
FENCED_MESSAGE_RE = re.compile(r"(?:([^`\n]{2,100})\n\s{0,9})?`{3,9}(?:text|txt|markdown|md)?\n(.+)\n`{3,9}", re.DOTALL)
SUBJECT_RE = re.compile(r"\ASubject: *([^\n]{1,100})\n+")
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
WORD_SEPARATOR_RE = re.compile(r"[_-]+")
CAMEL_CASE_BOUNDARY_RE = re.compile(r"(?<=[a-z])(?=[A-Z])")
MAX_INPUT_NAME_LENGTH = 40


@dataclass
class BlankConverter:
    """Replaces blanks with placeholders and collects the `inputs` that they need."""

    inputs: dict[str, dict[str, object]] = field(default_factory=dict)

    def to_template(self, text: str) -> str:
        """Return a message as a template: blanks such as `[ETA]` become placeholders, and other braces are escaped."""
        text = SEVERITY_CHOICE_RE.sub("[severity]", text)  # “P0/P1/P2” is a blank too
        parts = []
        end = 0
        for blank in BLANK_RE.finditer(text):
            parts.append(escape_braces(text[end : blank.start()]))
            parts.append(self._convert_message_blank(blank))
            end = blank.end()
        return "".join(parts) + escape_braces(text[end:])

    def convert_instructions(self, markdown: str) -> str:
        """Return the instructions of a manual step as a template.

        A fill-in blank such as `<last-good-commit>` becomes a placeholder such as `{target.commit}`. Any other blank
        becomes an optional input, which is added to `self.inputs`, or is left as it is.
        """
        inputs = dict(self.inputs)  # a copy, in case the conversion is abandoned
        closed_tags = set(re.findall(r"</([\w-]{1,40})>", markdown))
        is_gitops = bool(GITOPS_RE.search(markdown))

        def convert(blank: re.Match[str]) -> str:
            if not blank["label"]:  # a link or code that the pattern matches only to skip it
                return blank.group()
            first_word, _, _ = blank["label"].partition(" ")
            is_markup = first_word in closed_tags or HTML_TAG_RE.fullmatch(first_word)
            if is_markup:
                return blank.group()
            return _convert_instruction_blank(blank, inputs, is_gitops=is_gitops)

        escaped = escape_braces(markdown)
        template = INSTRUCTION_BLANK_RE.sub(convert, escaped)
        placeholders_exceed_limit = len(escaped) <= MAX_TEXT_LENGTH < len(template)
        if placeholders_exceed_limit:  # the text fits only with its blanks unconverted
            return escaped
        self.inputs.update(inputs)
        return template

    def _convert_message_blank(self, blank: re.Match[str]) -> str:
        """Convert a fill-in blank such as `[ETA]` to a built-in placeholder, or else declare an input for it."""
        label = next(group for group in blank.groups() if group)  # there is one group for each bracket style
        text_before = _get_text_before(blank)
        text_after = _get_text_after(blank)
        if label.lower() == "time" and text_before.rstrip().lower().endswith(" at"):  # as in “resolved at [time]”
            return "{time.now}"
        for pattern, placeholder in PLACEHOLDER_PATTERNS:
            if re.fullmatch(pattern, label, re.IGNORECASE):
                return f"{{{placeholder}}}"

        # A tag, as in “[RESOLVED] Checkout works again”, is not a blank.
        looks_like_tag = blank.group().startswith("[") and label.isupper()
        starts_line = not text_before or text_before.endswith("\n")
        precedes_word = re.match(r" \w", text_after)
        if looks_like_tag and starts_line and precedes_word:
            return blank.group()

        return self._declare_message_input(label, text_before, text_after)

    def _declare_message_input(self, label: str, text_before: str, text_after: str) -> str:
        """Add a playbook input for a fill-in blank, and return the placeholder that refers to it."""
        title = _derive_input_title(label, text_before, text_after)
        name = _derive_input_name(title)
        spec: dict[str, object] = {"title": _capitalise_first(title)}
        # In “Downtime: [X] minutes”, the title mentions time but the value is a number.
        is_bare_variable = VARIABLE_LABEL_RE.fullmatch(label)
        if TIME_LABEL_RE.search(title) and not is_bare_variable:
            spec["kind"] = "time"
        self.inputs.setdefault(name, spec)
        return f"{{inputs.{name}}}"


def _convert_instruction_blank(blank: re.Match[str], inputs: dict[str, dict[str, object]], *, is_gitops: bool) -> str:
    """Convert a `<blank>` to a release placeholder such as `{target.commit}`, or else to `{inputs.<name>}`.

    New inputs are added to `inputs`. A blank that cannot be converted is returned unchanged.
    """
    title = WORD_SEPARATOR_RE.sub(" ", blank["label"])  # keeps the author's capitals, as in “ECR URL”
    label = CAMEL_CASE_BOUNDARY_RE.sub(" ", title).strip().lower()
    placeholder = _find_release_placeholder(label, blank)
    # GitOps commands take commits of the configuration repository, not of the service.
    is_in_other_repository = is_gitops and placeholder.endswith(".commit")
    if placeholder and not is_in_other_repository:
        return f"{{{placeholder}}}"

    name = label.replace(" ", "_")
    is_secret_or_generic = LITERAL_LABEL_RE.fullmatch(label)
    if is_secret_or_generic or not INPUT_NAME_RE.fullmatch(name):
        return blank.group()
    is_declared = _declare_instruction_input(inputs, name, title, default=blank.group())
    return f"{{inputs.{name}}}" if is_declared else blank.group()


def _declare_instruction_input(inputs: dict[str, dict[str, object]], name: str, title: str, default: str) -> bool:
    """Add or reuse an input for a manual step's instructions. Return False if the name or the limit prevents it."""
    # Inputs for instructions are the only ones with a default, which is the blank's original text.
    instruction_inputs = [input_name for input_name, spec in inputs.items() if "default" in spec]
    if name in instruction_inputs:
        return True
    if name in inputs:  # a message or an action uses this name
        return False
    if len(instruction_inputs) >= MAX_INSTRUCTION_INPUTS:
        return False
    inputs[name] = {"title": _capitalise_first(title), "default": default}
    return True


def _capitalise_first(text: str) -> str:
    return text[:1].upper() + text[1:]


def _derive_input_name(title: str) -> str:
    snake_case = re.sub(r"[^a-z0-9]+", "_", title.lower()).strip("_")
    name = snake_case[:MAX_INPUT_NAME_LENGTH].rstrip("_")
    return name if INPUT_NAME_RE.fullmatch(name) else "value"


def _get_text_before(blank: re.Match[str]) -> str:
    return blank.string[max(0, blank.start() - 80) : blank.start()]


def _get_text_after(blank: re.Match[str]) -> str:
    return blank.string[blank.end() : blank.end() + 40]


def _derive_variable_title(label: str, before: str, after: str) -> str:
    """Title a blank such as [X] from the text around it: “Number of users”, or “Percentage after “errors rose to””."""
    if unit := re.match(r" (seconds|minutes|hours|days|users|customers|requests)\b", after):
        return f"Number of {unit[1]}"

    is_percentage = "%" in label or after.startswith("%")
    noun = "Percentage" if is_percentage else "Text"
    clauses = re.split(r"[\n.,;\]>}]", before)  # split at punctuation and at the end of earlier blanks
    words = re.findall(r"\w+", clauses[-1])
    last_words = " ".join(words[-3:])
    return f"{noun} after “{last_words}”" if last_words else noun


def _derive_input_title(label: str, before: str, after: str) -> str:
    """Return a title for a fill-in blank: its label or, if that is vague, words from the text before or after it."""
    is_variable = VARIABLE_LABEL_RE.fullmatch(label)  # such as [X] or [XX%]
    is_vague = is_variable or GENERIC_LABEL_RE.fullmatch(label)
    caption = PRECEDING_LABEL_RE.search(before)  # such as “Start time:”
    if is_vague and caption:
        return caption[1]
    if is_variable:
        return _derive_variable_title(label, before, after)
    return label.replace("_", " ").replace("-", " ")


def _find_commit_placeholder(text_before: str, text_after: str, *, is_good: bool, is_bad: bool) -> str:
    """Return "target.commit" if a blank means the commit to restore, "release.commit" for the faulty one, or else "".

    `is_good` is set for a label such as `<stable-sha>`, and `is_bad` for one such as `<broken-sha>`.
    """
    git_command = GIT_COMMAND_RE.search(text_before)
    subcommand = git_command[1] if git_command else ""
    if subcommand == "revert":
        return _find_revert_placeholder(text_after, is_good=is_good)
    if is_bad:
        return "release.commit"
    if is_good:
        return "target.commit"

    # The label is neutral, but a commit that a rollback checks out must be the one to restore.
    selects_ancestor = text_after.startswith(("^", "~"))  # `<commit>~1` checks out its parent instead
    is_checked_out = subcommand in ("checkout", "reset") and not selects_ancestor
    return "target.commit" if is_checked_out else ""


def _find_release_placeholder(label: str, blank: re.Match[str]) -> str:
    """Return the placeholder for a blank such as `<last-good-commit>`, or "" unless its meaning is certain.

    `target.*` is the good release to return to, and `release.*` is the bad one that is being rolled back.
    """
    # A playbook exported by the portal uses fixed labels.
    for name, printed_label in PLACEHOLDER_LABELS.items():
        if label == printed_label and name.startswith(("target.", "release.")):
            return name

    words = set(label.split())
    text_before = _get_text_before(blank)
    text_after = _get_text_after(blank)
    is_good = any(word in GOOD_WORDS for word in words)
    is_bad = any(word in BAD_WORDS for word in words)
    is_contradictory = is_good and is_bad
    unknown_words = words - GOOD_WORDS - BAD_WORDS - NEUTRAL_WORDS
    is_part_of_word = text_before.endswith(("v", "-", "_"))  # as in `v<version>` or `app-<commit>`
    if unknown_words or is_contradictory or is_part_of_word:
        return ""

    if REFERENCE_COMMAND_RE.search(text_before):  # a command that takes a deployment ID, such as `vercel rollback`
        is_partial_traffic = re.match(r"=(?!100\b)", text_after)  # as in `--to-revisions <revision>=10`
        has_suffix = re.match(r"[-.\w]", text_after)  # as in `<deployment>.vercel.app`
        if is_bad or is_partial_traffic or has_suffix:
            return ""
        return "target.reference"  # the ID of the deployment to return to

    if any(word in COMMIT_WORDS for word in words):
        return _find_commit_placeholder(text_before, text_after, is_good=is_good, is_bad=is_bad)
    return ""


def _find_revert_placeholder(after: str, *, is_good: bool) -> str:
    """Return the placeholder for the blank in `git revert <commit>`, or "" if unsure.

    `after` is the text that follows the blank. `is_good` means that the blank names the last working commit
    (`target.commit`) rather than the faulty one (`release.commit`).
    """
    if is_good:  # a working commit is never reverted itself, but can start a range, as in `<good>..HEAD`
        return "target.commit" if after.startswith("..") else ""
    has_revision_suffix = re.match(r"[.^~]\S", after)  # such as `~1` or `..HEAD`
    return "" if has_revision_suffix else "release.commit"


class ParsedMessage(NamedTuple):
    """A message's own name, its playbook fields, its inputs and the update interval that it promises."""

    name: str
    fields: dict[str, Any]
    inputs: dict[str, Any]
    cadence_minutes: int


@cache_per_block
def parse_message(block: Block) -> ParsedMessage:
    """Convert a quoted or fenced message to a template, with an input for each fill-in blank such as `[ETA]`.

    The result is empty for any other block, and for a message that is too long.
    """
    match = FENCED_MESSAGE_RE.fullmatch(block.text) or QUOTED_MESSAGE_RE.fullmatch(block_to_text(block))
    name, body = match.groups(default="") if match else ("", "")
    if not body or len(body) > MAX_TEXT_LENGTH:
        return ParsedMessage(name="", fields={}, inputs={}, cadence_minutes=0)

    converter = BlankConverter()
    body_without_subject = SUBJECT_RE.sub("", body)
    fields = {"text": converter.to_template(body_without_subject)}
    interval = UPDATE_INTERVAL_RE.search(body)
    cadence_minutes = int(interval["minutes"]) if interval else 0
    if cadence_minutes:
        # In “next update in 15 minutes”, replace the number and keep the words before (\1) and after (\3) it.
        fields["text"] = UPDATE_INTERVAL_RE.sub(r"\1{playbook.update_cadence_minutes}\3", fields["text"])
    if subject := SUBJECT_RE.match(body):
        fields["subject"] = converter.to_template(subject[1])
    return ParsedMessage(strip_markdown(name).rstrip(":"), fields, converter.inputs, cadence_minutes)
