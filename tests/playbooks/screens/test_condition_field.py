"""The conditions field returns untouched conditions as written, and builds new ones from its rows."""

from html.parser import HTMLParser

import pytest
from django import forms
from django.http import QueryDict
from django.template import Context, Template

from apps.playbooks.definition.playbook import Input
from apps.playbooks.definition.vocabulary import InputKind
from apps.playbooks.editor.condition_field import ConditionsField

INPUTS = (
    Input("method", "Method", InputKind.CHOICE, choices=("reset", "revert, then deploy", "items")),
    Input("notify", "Notify", InputKind.YES_NO),
    Input("ticket", "Ticket"),
)


class ConditionsForm(forms.Form):
    only_if = ConditionsField(INPUTS)


class SubmittedValues(HTMLParser):
    """Collects what a browser submits for a rendered form."""

    def __init__(self, form):
        super().__init__()
        self.data = QueryDict(mutable=True)
        self.feed(Template("{% field form.only_if %}").render(Context({"form": form})))

    def handle_starttag(self, tag, attrs):
        attributes = dict(attrs)
        if tag == "select":
            self.select_name = attributes["name"]
        elif tag == "option" and (self.select_name not in self.data or "selected" in attributes):
            self.data[self.select_name] = attributes["value"]
        elif tag == "input" and (attributes["type"] != "checkbox" or "checked" in attributes):
            self.data.appendlist(attributes["name"], attributes["value"])


def submit(initial, changes):
    data = SubmittedValues(ConditionsForm(initial={"only_if": initial})).data
    for name, values in changes.items():
        data.setlist(f"only_if-{name}", values)
    return ConditionsForm(data, initial={"only_if": initial})


@pytest.mark.parametrize(
    "conditions",
    [
        [],
        ["incident.severity is P1", "release.flags", "incident.severity is P0", "release.flags"],
        ["releases.by_hand", "not releases.manual_promotion", "notify", "not method", "notify is yes"],
        ["not method is gone", "incident.severity in [P3,P9, P0]", 'method in ["revert, then deploy"]'],
        ["ticket is any of these", "not inputs.ticket is a is <b>", "ticket in [a, b]", "unknown.fact"],
    ],
)
def test_untouched_conditions_are_returned_as_written(conditions):
    form = submit(conditions, {})
    assert form.is_valid()
    assert form.cleaned_data["only_if"] == conditions
    assert not form.has_changed()


@pytest.mark.parametrize(
    ("initial", "changes", "expected"),
    [
        ([], {"0-values": ["P0", "P1"]}, ["incident.severity in [P0, P1]"]),
        ([], {"0": ["not incident.severity"], "0-values": ["P3"]}, ["not incident.severity is P3"]),
        ([], {"1-values": ["reset", "revert, then deploy"]}, ['inputs.method in [reset, "revert, then deploy"]']),
        ([], {"2": ["inputs.ticket is "], "2-text": [" 7 "], "4": ["inputs.notify"]},
         ["inputs.ticket is 7", "inputs.notify"]),
        (["method is reset"], {"0": ["not inputs.method"]}, ["not inputs.method is reset"]),
        (["incident.severity is P0", "ticket is 7", "notify"], {"0-values": [], "1": [""]}, ["notify"]),
    ],
)  # fmt: skip
def test_rows_add_change_and_remove_conditions(initial, changes, expected):
    form = submit(initial, changes)
    assert form.is_valid()
    assert form.cleaned_data["only_if"] == expected


def test_comparison_without_value_is_an_error_and_stays_selected():
    form = submit([], {"2": ["inputs.ticket is "]})
    assert form.has_error("only_if", "incomplete")
    assert SubmittedValues(form).data["only_if-0"] == "inputs.ticket is "


def test_plain_values_are_accepted():
    form = ConditionsForm(QueryDict("only_if=incident.severity+is+P0&only_if=release.flags"))
    assert form.is_valid()
    assert form.cleaned_data["only_if"] == ["incident.severity is P0", "release.flags"]
