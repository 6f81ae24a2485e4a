"""Lint rules for placeholders that nothing would fill. The parser rejects unknown ones in steps and message texts."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.placeholders import (
    INTERNAL_PLACEHOLDERS,
    MEASURED_PLACEHOLDERS,
    SEND_TIME_PLACEHOLDERS,
    get_name_error,
    iter_names,
    iter_nested_names,
    to_template,
)
from apps.playbooks.definition.playbook import ActionStep, CheckStep, Definition, HumanStep, Step
from apps.playbooks.definition.rendering import RenderError, render_parameters
from apps.playbooks.definition.vocabulary import Audience
from apps.playbooks.file_format.writer import to_document
from apps.playbooks.linter.approvals import iter_checklist_items
from apps.playbooks.linter.findings import ERROR, WARNING, Finding, error, warning
from apps.playbooks.linter.messages import iter_strings
from rollback_portal.sdk.contract import Parameter

# The fields that a run fills in, or never shows, by their stored names.
FILLED_PATH_RE = re.compile(
    r"losses|records|safeguards|steps|messages\[\d+\]\.(?:text|subject|channel)"
    r"|(?:checklists|verification)\[\d+\]\.(?:title|checks|items\[\d+\]\.(?:text|proven_by))"
)


def check_placeholders_filled(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report placeholders that are unknown, or that have no value when their field is filled.

    Only one that would refuse a run, or reach a provider, prevents publication.
    """
    inputs = {declaration.name for declaration in definition.inputs}
    for level, templates in ((ERROR, _iter_step_templates(definition)), (WARNING, _iter_free_texts(definition))):
        for path, template, unavailable in templates:
            for name in dict.fromkeys(iter_nested_names(template)):
                if message := get_name_error(name, inputs):
                    yield Finding(level, "unfilled_placeholder", message, path=path, subject=(name,))
                elif name in unavailable:
                    message = f"{{{name}}} has no value when this field is filled in."
                    yield Finding(level, "unfilled_placeholder", message, "Remove it.", path, subject=(name,))


def check_placeholders_supported(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report placeholders in fields and keys that get no values."""
    inputs = {declaration.name for declaration in definition.inputs}
    for path, text in iter_strings(to_document(definition)):
        names = [name for name in iter_names(text) if not get_name_error(name, inputs)]
        if names and not FILLED_PATH_RE.match(path):
            message = f"{{{names[0]}}} gets no value in this field."
            yield warning("unfilled_placeholder", path, message, "Replace it with text.")
    for path, step in _iter_steps(definition):
        if names := _list_unfilled_keys(step, catalogue):
            message = f"{{{names[0]}}} cannot name a parameter or an argument."
            yield error("unfilled_placeholder", path, message, "Replace it with the name.")


def check_public_placeholders(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Warn that a public template's internal values are withheld."""
    for index, message in enumerate(definition.messages):
        names = INTERNAL_PLACEHOLDERS.intersection(iter_nested_names([message.subject, message.text]))
        if names and message.audience is Audience.PUBLIC:
            text = f"{{{min(names)}}} is internal, so the sender of this public message must replace it."
            yield warning("unfilled_placeholder", f"messages[{index}]", text, "Remove it, or use an input.")


def _iter_steps(definition: Definition) -> Iterator[tuple[str, Step]]:
    yield from ((f"steps[{index}]", step) for index, step in enumerate(definition.steps))
    for index, stage in enumerate(definition.verification):
        yield from ((f"verification[{index}].checks[{number}]", step) for number, step in enumerate(stage.checks))


def _get_unset_names(definition: Definition) -> frozenset[str]:
    return frozenset(() if definition.update_cadence_minutes else ["playbook.update_cadence_minutes"])


def _iter_free_texts(definition: Definition) -> Iterator[tuple[str, object, frozenset[str]]]:
    """Yield the path and template of each text that only people read, and the placeholders that have no value there."""
    unset = _get_unset_names(definition)
    texts = [
        *((f"checklists[{index}].title", checklist.title) for index, checklist in enumerate(definition.checklists)),
        *((path, item.text) for path, item in iter_checklist_items(definition)),
        *((f"records[{index}]", text) for index, text in enumerate(definition.documentation_tasks)),
        *((f"safeguards[{index}]", text) for index, text in enumerate(definition.preconditions)),
    ]
    names = [
        *((f"verification[{index}].title", stage.title) for index, stage in enumerate(definition.verification)),
        *((f"{path}.name", step.name) for path, step in _iter_steps(definition)),
    ]
    yield from ((path, to_template(text), MEASURED_PLACEHOLDERS | unset) for path, text in texts)
    yield from ((path, to_template(name), SEND_TIME_PLACEHOLDERS | unset) for path, name in names)
    for index, message in enumerate(definition.messages):
        yield f"messages[{index}].channel", message.channel, MEASURED_PLACEHOLDERS


def _iter_step_templates(definition: Definition) -> Iterator[tuple[str, object, frozenset[str]]]:
    """Like `_iter_free_texts`, for the fields that a plan needs."""
    unset = _get_unset_names(definition)
    for index, loss in enumerate(definition.data_loss):
        yield f"losses[{index}]", loss.text, SEND_TIME_PLACEHOLDERS | unset
    for path, step in _iter_steps(definition):
        templates: list[object] = [*(loss.text for loss in step.data_loss), step.reverses_migrations]
        if isinstance(step, HumanStep):
            templates += [step.instructions, step.effect, step.expect]
        elif isinstance(step, CheckStep):
            check = step.check
            templates += [check.path, check.url, check.contains, check.expected_headers, check.expected_json]
        yield path, templates, SEND_TIME_PLACEHOLDERS | unset
        # For the names in keys. `moving_value` reports those that are known only at send time.
        yield path, _get_parameters(step), frozenset()


def _get_parameters(step: Step) -> Mapping[str, object]:
    if isinstance(step, CheckStep):
        return step.check.parameters
    return step.parameters if isinstance(step, ActionStep) else {}


def _list_unfilled_keys(step: Step, catalogue: Catalogue) -> list[str]:
    """Render the step's parameters with stand-ins, and return the placeholders that remain in their keys."""
    declarations: list[Parameter] = []
    if isinstance(step, ActionStep):
        declarations = [parameter for offer in catalogue.get_actions(step.use) for parameter in offer.action.parameters]
    elif isinstance(step, CheckStep):
        declarations = [
            parameter for offer in catalogue.get_checks(step.check.use) for parameter in offer.check.parameters
        ]
    if not declarations:
        return []
    templates = _get_parameters(step)
    stand_ins = {name: f"<{name}>" for name in iter_nested_names(templates)}
    try:
        rendered = render_parameters(templates, stand_ins, declarations)
    except RenderError:  # a key equals a stand-in, so that it was filled
        return []
    keys = set(_iter_keys(templates)).intersection(_iter_keys(rendered))
    return sorted(iter_nested_names(dict.fromkeys(keys)))


def _iter_keys(value: object) -> Iterator[str]:
    if isinstance(value, Mapping):
        yield from value
        value = list(value.values())
    if isinstance(value, list):
        for child in value:
            yield from _iter_keys(child)
