"""Pytest plugin that fails a test when a template uses an unknown variable, which Django would render as nothing.

Two things fail: printing a variable that does not exist, unless it has a `default` filter, and reading an attribute
that an object of one of our classes lacks, also in a condition. Optional context variables and dictionary keys may be
tested with `{% if %}`, and any lookup may pass through None.
"""

from collections.abc import Iterator
from contextvars import ContextVar

import pytest
from django.template.base import Variable, VariableDoesNotExist, VariableNode
from django.template.defaultfilters import default

# These partials accept objects of several classes, which have different optional attributes.
POLYMORPHIC_TEMPLATES = {"parts/_timeline_entry.html"}

unknown_variables: list[str] = []
_printed_variable: ContextVar[object] = ContextVar("printed_variable", default=None)
_original_render, _original_lookup = VariableNode.render, Variable._resolve_lookup


def pytest_configure() -> None:
    VariableNode.render = _render
    Variable._resolve_lookup = _resolve_lookup


@pytest.fixture(autouse=True)
def fail_on_unknown_template_variables() -> Iterator[None]:
    """Report at teardown, because `{% if %}` and the error pages would swallow an exception raised while rendering."""
    yield
    reported = sorted(set(unknown_variables))
    unknown_variables.clear()
    assert not reported, f"Unknown template variables: {reported}"


def _render(node, context):
    has_default = any(function is default for function, _ in node.filter_expression.filters)
    token = _printed_variable.set(None if has_default else node.filter_expression.var)
    try:
        return _original_render(node, context)
    finally:
        _printed_variable.reset(token)


def _resolve_lookup(variable, context):
    try:
        return _original_lookup(variable, context)
    except VariableDoesNotExist as error:
        _, owner = error.params
        template = getattr(getattr(context, "render_context", None), "template", None)
        template_name = template.name if template else None
        is_printed = _printed_variable.get() is variable and owner is not None
        is_own_object = type(owner).__module__.startswith(("apps.", "rollback_portal."))
        if is_printed or (is_own_object and template_name not in POLYMORPHIC_TEMPLATES):
            unknown_variables.append(f"{variable.var} in {template_name}")
        raise
