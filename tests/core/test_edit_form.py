"""How an `EditForm` merges its input with values that were stored while it was open."""

from datetime import UTC, datetime
from urllib.parse import urlencode

import pytest
from django import forms
from django.http import QueryDict
from django.utils import timezone

from apps.core.editing.edit_form import EditForm
from apps.core.local_times import LocalDateTimeField

START = datetime(2026, 10, 25, 0, 30, 15, tzinfo=UTC)  # 02:30 occurs twice in Berlin on this day
LATER = datetime(2026, 11, 1, 12, tzinfo=UTC)
STORED = {"text": "a\nb", "is_open": True, "tags": ["y", "x"], "low": 1.0, "high": 9, "start": START}
DISPLAYED = {
    "text": "a\r\nb ",
    "is_open": "on",
    "tags": ["x", "y"],
    "low": "1",
    "high": "9",
    "start": "2026-10-25T02:30",
}


class SettingsForm(EditForm):
    keep_if_omitted = ("high",)

    text = forms.CharField(required=False, widget=forms.Textarea)
    is_open = forms.BooleanField(required=False)
    tags = forms.MultipleChoiceField(
        required=False, choices=[("x", "X"), ("y", "Y")], widget=forms.CheckboxSelectMultiple
    )
    low = forms.FloatField()
    high = forms.IntegerField()
    start = LocalDateTimeField()
    secret = forms.CharField(required=False, widget=forms.PasswordInput)

    def clean_high(self):
        if self.cleaned_data["high"] < self.cleaned_data["low"]:
            raise forms.ValidationError("Too low.", code="order")
        return self.cleaned_data["high"]


def submit(entered, stored_meanwhile) -> SettingsForm:
    """Open and submit the form in Berlin. An empty list omits a field."""
    with timezone.override("Europe/Berlin"):
        data = {"edit_base": SettingsForm(initial=STORED).edit_base} | DISPLAYED | entered
        form = SettingsForm(QueryDict(urlencode(data, doseq=True)), initial=STORED | stored_meanwhile)
        form.is_valid()
    return form


def test_untouched_fields_take_their_newer_values():
    newer = {"text": "c", "is_open": False, "tags": [], "low": 0, "high": 5, "start": LATER}
    assert submit({}, newer).cleaned_data == newer | {"secret": ""}


def test_cleared_fields_are_changes():
    values = submit({"text": "", "is_open": [], "tags": []}, {"high": 5}).cleaned_data
    assert [values[name] for name in ("text", "is_open", "tags", "high")] == ["", False, [], 5]


def test_equal_changes_do_not_conflict():
    assert submit(
        {"text": "c\r\nd", "low": "2", "is_open": []}, {"text": "c\nd", "low": 2.0, "is_open": False}
    ).is_valid()


def test_different_changes_conflict_and_show_labels():
    form = submit({"tags": ["x"]}, {"tags": ["y"]})
    assert form.has_error("tags", "changed_meanwhile")
    assert form.conflicts == (("tags", "Tags", "X", "Y"),)


def test_validation_sees_the_merged_values():
    assert submit({"low": "7"}, {"high": 5}).has_error("high", "order")


def test_times_are_read_in_the_zone_of_the_page():
    assert submit({}, {}).cleaned_data["start"] == START
    assert submit({}, {"start": LATER}).cleaned_data["start"] == LATER
    assert submit({"start": "2026-11-01T13:00"}, {}).cleaned_data["start"] == LATER


def test_field_that_the_page_did_not_have_keeps_its_value():
    values = submit({"edit_base": "", "text": [], "is_open": []}, {}).cleaned_data
    assert (values["text"], values["is_open"]) == ("a\nb", True)


def test_request_without_a_base_replaces_the_stored_values():
    values = submit({"edit_base": [], "text": [], "high": []}, {"low": 2, "high": 5}).cleaned_data
    assert (values["text"], values["low"], values["high"]) == ("", 1, 5)


@pytest.mark.parametrize("base", ["", "\x00%ff=&&", "_zone=../x&text=0&secret=0"])
def test_invalid_base_overwrites_nothing_and_reveals_no_secret(base):
    form = submit({"edit_base": base, "secret": "typed"}, {"text": "c", "secret": "stored"})
    assert [conflict.field_name for conflict in form.conflicts] == ["text"]
    assert "secret" not in form.edit_base
