"""Lint rules for message texts: commitments need a reminder or follow-up, and claims must hold for any outcome."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.labelled_text import LabelledText, format_message, name_field
from apps.playbooks.definition.placeholders import get_name_error, iter_escapes, iter_nested_names
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition
from apps.playbooks.definition.vocabulary import DataLoss
from apps.playbooks.file_format.inputs import get_default_error
from apps.playbooks.file_format.writer import to_document
from apps.playbooks.linter.approvals import iter_checklist_items
from apps.playbooks.linter.destructive_steps import is_data_restore
from apps.playbooks.linter.findings import ERROR, WARNING, Finding, error, warning
from apps.playbooks.yaml_text.nodes import join_path
from rollback_portal.text import pluralise

CADENCE_PLACEHOLDER = "{playbook.update_cadence_minutes}"


NEXT_UPDATE_RE = re.compile(r"\bupdates?\b[^.!?\n]{0,40}?\b(?:in|every|within)\s+(\d{1,3})\s*(min|h)", re.IGNORECASE)


FOLLOW_UP_COMMITMENT_RE = re.compile(
    r"\bwe(?:['’]ll| will)\s+(?:then\s+)?(?:advise|tell|inform|notify|let|announce|contact|write to|share|publish)\b"
    r"[^.!?\n]{0,120}\b(?:when|once|as soon as|after)\b[^.!?\n]{0,80}",
    re.IGNORECASE,
)


NOTIFY_VERB_RE = re.compile(
    r"\b(?:tell|advise|inform|notify|let .{1,40} know|announce|communicate|share|publish|send|e-?mail|write to)\b",
    re.IGNORECASE,
)


NO_DATA_LOSS_RE = re.compile(
    r"\bno (?:\w+ )?data (?:was|were|is|are|has been|have been|got) lost\b|\bno (?:data loss|loss of data)\b"
    r"|\bwithout (?:any )?(?:data loss|loss of data|losing (?:any )?data)\b"
    r"|\ball (?:\w+ )?data (?:is|are|was|were) (?:safe|intact|complete)\b",
    re.IGNORECASE,
)


RESOLVED_RE = re.compile(
    r"\b(?:is|are|was|were|has been|have been)\s+(?:now\s+|fully\s+)?(?:resolved|fixed|solved)\b"
    r"|\bback to normal\b|\boperating normally\b"
    r"|\b(?:restored|rolled back) successfully\b|\bsuccessfully (?:restored|rolled back)\b",
    re.IGNORECASE,
)


CONDITIONAL_PREFIX_RE = re.compile(r"\b(?:when|once|until|if|as soon as|not|whether)\b[^.!?\n]{0,120}$", re.IGNORECASE)


NO_USER_DATA_ROLES = frozenset({"cache", "code"})  # losses here are not user data


def iter_message_texts(definition: Definition) -> Iterator[tuple[str, str]]:
    """Yield the path and text of every message template and message step."""
    yield from ((f"messages[{index}].text", message.text) for index, message in enumerate(definition.messages))
    yield from ((path, text) for _, path, text in _iter_step_messages(definition))


def _iter_step_messages(definition: Definition) -> Iterator[tuple[int, str, str]]:
    """Yield `(step index, path, text)` for each text that a message step sends."""
    for index, step in enumerate(definition.steps):
        if isinstance(step, ActionStep) and step.is_message:
            parameters = {name: value for name, value in step.parameters.items() if isinstance(value, str)}
            for path, text in iter_strings(parameters, f"steps[{index}].with"):
                yield index, path, text


def _parse_promised_minutes(text: str) -> int | None:
    """Return the time within which a message promises the next update, or None."""
    match = NEXT_UPDATE_RE.search(text)
    if match is None:
        return None
    amount, unit = match.groups()
    minutes_per_unit = 60 if unit.lower() == "h" else 1
    return int(amount) * minutes_per_unit


def check_update_cadence(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report messages that announce a next update which does not match `update_cadence_minutes`."""
    cadence = definition.update_cadence_minutes
    for path, text in iter_message_texts(definition):
        minutes = _parse_promised_minutes(text)
        advice = format_message(
            "Set {} and use {} in the text.", name_field("update_cadence_minutes"), CADENCE_PLACEHOLDER
        )
        if CADENCE_PLACEHOLDER in text and cadence is None:
            # A run cannot be planned if one of its steps has a placeholder without a value.
            level = ERROR if path.startswith("steps") else WARNING
            message = format_message(
                "This message uses the update interval, but {} is not set.", name_field("update_cadence_minutes")
            )
            yield Finding(level, "promise_without_timer", message, advice, path)
        elif minutes is not None and cadence is None:
            message = f"This message commits to an update within {minutes} min, but no reminder is set."
            yield warning("promise_without_timer", path, message, advice)
        elif minutes is not None and minutes != cadence:
            message = f"This message commits to an update within {minutes} min, but the interval is {cadence} min."
            yield warning(
                "promise_without_timer",
                path,
                message,
                f"Use {CADENCE_PLACEHOLDER} instead of a fixed number.",
                subject=[cadence],
            )


def check_commitments_have_follow_up(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a message commits to a later notice (“We will advise when …”) that no checklist item covers."""
    if any(NOTIFY_VERB_RE.search(item.text) for _, item in iter_checklist_items(definition)):
        return
    for path, text in iter_message_texts(definition):
        if match := FOLLOW_UP_COMMITMENT_RE.search(text):
            message = f"No checklist item covers the commitment “{match[0].strip()}”."
            yield warning("promise_without_task", path, message, "Add a checklist item for this follow-up.")


def check_data_loss_claims(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a message claims that no data was lost although the playbook can lose data."""
    loss_reason = _find_loss_reason(definition, catalogue)
    if loss_reason is None:
        return
    for path, text in iter_message_texts(definition):
        if match := NO_DATA_LOSS_RE.search(text):
            message = format_message("“{}” may be inaccurate: {}.", match[0], loss_reason.text)
            yield warning(
                "denies_loss",
                path,
                message,
                "State which data may be missing and from what time.",
                subject=[loss_reason.code],
            )


class _LossReason(NamedTuple):
    """A clause that explains why a run may lose data, and a stable code for the finding's key."""

    text: str
    code: str


def _find_loss_reason(definition: Definition, catalogue: Catalogue) -> _LossReason | None:
    """Return the first reason why the playbook may lose user data, as display text and a code, or None."""
    if definition.recovery and definition.recovery.data_loss is not DataLoss.NEVER:
        return _LossReason(
            LabelledText("recovery.data_loss allows data loss", "the recovery profile allows data loss"), "recovery"
        )
    for position, step in enumerate(definition.steps, start=1):
        if is_data_restore(step, catalogue):
            return _LossReason(f"step {position} overwrites user data", "restore")
        connection_role = getattr(step, "role", "")
        if step.data_loss and connection_role not in NO_USER_DATA_ROLES:
            return _LossReason(f"step {position} declares data loss", "step")
    return _LossReason("the playbook declares data loss", "playbook") if definition.data_loss else None


def check_resolution_after_verification(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn if a step announces that the incident is resolved before the last check has run."""
    check_indexes = [index for index, step in enumerate(definition.steps) if isinstance(step, CheckStep)]
    if not check_indexes:
        return
    last_check_index = check_indexes[-1]
    for index, path, text in _iter_step_messages(definition):
        match = RESOLVED_RE.search(text)
        if match is None or index >= last_check_index:
            continue
        is_conditional = CONDITIONAL_PREFIX_RE.search(text[: match.start()])  # such as "once it is resolved"
        if not is_conditional:
            message = f"Step {index + 1} announces “{match[0]}” before the check in step {last_check_index + 1}."
            yield warning("over_too_early", path, message, "Move this step after the last check.")


UNRESOLVED_RE = re.compile(r"<[A-Z][A-Z0-9_ -]{1,60}>|\[(?:TBD|TODO|Contact info)\]|\bTBD\b")


HTML_TAG_PATTERN = r"(?:br|em|hr|li|ol|ul|td|th|tr|pre|div|code|span|strong|table|title)>"


BLANK_KEYWORD_PATTERN = (
    r"name|phone|e-?mail|contact|date|time|timestamp|eta|description|describe|version|url|sha|id|channel|location|"
    r"reason|impact|feature|person|summary|ticket|placeholder|insert|your"
)


BLANK_RE = re.compile(
    rf"<(?!{HTML_TAG_PATTERN})[a-z][a-z _/-]{{1,40}}>"  # <time>, <deployment-id>
    rf"|(?<!\])\[(?:[^\[\]\n\d]{{0,60}}\b)?(?:{BLANK_KEYWORD_PATTERN})\b(?:[^\[\]\n\d]{{0,60}}|[^\[\]\n]{{0,20}}e\.g\.[^\[\]\n]{{0,40}})\]"
    r"(?![(\[:])"  # [Brief description], but not [link](url)
    r"|\[X{1,3} ?%\]|\[P\d(?:/P\d)+\]"  # [X%], [P0/P1/P2]
    rf"|(?<![$%{{/])\{{(?:{BLANK_KEYWORD_PATTERN})\}}"  # {version}, but not ${VERSION} or /users/{id}
    r"|\bv?X\.Y(?:\.Z)?\b",  # vX.Y.Z
    re.IGNORECASE,
)


# Text that only people read. A blank in it is for the operator to fill in during the incident.
OPERATOR_TEXT_PATH_RE = re.compile(
    r"contacts\[\d+\]\.reason|background|safeguards|prohibitions|when_(?:not_)?to_use|triggers|decisions|losses|verification|checklists|records"
    r"|steps\[\d+\]\.(?!with\b)"
)


TEMPLATE_PATH_RE = re.compile(r"losses|messages\[\d+\]\.(?:text|subject)|steps\[\d+\]\.(?!name)")


def check_input_defaults(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report input defaults that fail their own validation."""
    for declaration in definition.inputs:
        if reason := get_default_error(declaration):
            message = f"Invalid default value for “{declaration.title}”. {reason}"
            yield error(
                "wrong_default", f"inputs.{declaration.name}.default", message, "Correct or remove the default."
            )


def iter_strings(value: object, path: str = "") -> Iterator[tuple[str, str]]:
    """Yield the path and value of every string in nested dicts and lists. Keys are not included."""
    if isinstance(value, str):
        yield path, value
    elif isinstance(value, dict):
        for name, child in value.items():
            yield from iter_strings(child, join_path(path, name))
    elif isinstance(value, list):
        for index, child in enumerate(value):
            yield from iter_strings(child, join_path(path, index))


def iter_readable_texts(definition: Definition) -> Iterator[tuple[str, str]]:
    """Yield the path and text of the playbook's strings, except under "check" keys, which hold data, not prose."""
    serialized = to_document(definition)
    steps = list(serialized["steps"])
    for stage in serialized.get("verification", ()):
        steps.extend(stage.get("checks", ()))
    for step in steps:
        step.pop("check", None)  # modifies `serialized` in place
    return iter_strings(serialized)


def check_unfilled_blanks(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report blanks that the author forgot to fill in.

    A definite blank (<PLACEHOLDER>, TBD) is an error. A probable one ([Phone], <time>) is a warning.
    """
    for path, text in _iter_texts_to_complete(definition):
        definite_blank = UNRESOLVED_RE.search(text)
        if definite_blank and path != "summary":  # a blank in the summary is at most a warning
            message = f"“{definite_blank[0]}” has not been filled in."
            yield error("unresolved_placeholder", path, message, "Replace it with the actual value.")
            continue
        probable_blanks = dict.fromkeys(match[0] for match in BLANK_RE.finditer(text))
        if probable_blanks:
            blank_list = ", ".join(f"“{blank}”" for blank in probable_blanks)
            predicate = pluralise(len(probable_blanks), "looks like a blank", "look like blanks")
            message = f"{blank_list} {predicate} to fill in."
            advice = "Enter the actual value, or use a placeholder such as {incident.title}."
            yield warning("looks_unresolved", path, message, advice)


def _iter_texts_to_complete(definition: Definition) -> Iterator[tuple[str, str]]:
    """Yield the path and text of each string whose blanks, such as <VERSION>, the author must fill in.

    Text that only the operator reads is skipped, because they fill it in during the incident.
    """
    # In a serialized step, "human" marks a manual step and "with" holds an action's parameters.
    automated_steps = [step for step in to_document(definition)["steps"] if "human" not in step]
    automated_arguments = [[step.get("with"), step.get("check")] for step in automated_steps]
    automated_placeholders = set(iter_nested_names(automated_arguments))
    for path, text in iter_readable_texts(definition):
        parent_path, _, _ = path.rpartition(".")  # "inputs.tag" for "inputs.tag.default"; steps use it as {inputs.tag}
        is_operator_input = path.startswith("inputs.") and parent_path not in automated_placeholders
        if not is_operator_input and not OPERATOR_TEXT_PATH_RE.match(path):
            yield path, text


def check_double_braces(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn, once per text, about a `{{name}}` that looks like Jinja syntax.

    Playbook placeholders use single braces. Double braces are an escape, rendered as the literal text `{name}`.
    """
    input_names = {declaration.name for declaration in definition.inputs}
    for path, text in iter_readable_texts(definition):
        if not TEMPLATE_PATH_RE.match(path):  # this field does not support placeholders
            continue
        for match in iter_escapes(text):
            if advice := _get_double_brace_advice(text, match, input_names):
                message = f"“{match[0]}” is not a placeholder and will appear as literal text in single braces."
                yield warning("double_braces", path, message, advice)
                break


def _get_double_brace_advice(text: str, match: re.Match[str], input_names: set[str]) -> str:
    """Return how to correct the `{{name}}` that `match` found in `text`, or "" if it looks intended."""
    preceding_text = text[: match.start()]
    if preceding_text.endswith(("{", "$", "%")):  # deliberate syntax, such as ${{ name }}
        return ""
    name = match["escaped"].strip()
    is_placeholder_name = not get_name_error(name, input_names)
    if is_placeholder_name:
        return f"Write {{{name}}} to insert the value."  # suggests {name}
    has_padding = name != match["escaped"]
    if has_padding:
        # {{ name }} is probably meant for another tool. Rendering removes one pair of braces, so suggest a third.
        return f"Write {{{match[0]}}} to keep both."
    return ""
