"""Forms for votes, reminders and break-glass.

They only parse the input. The rules are checked by the functions that the views call, which the API and chat share.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from django import forms
from django.core.validators import RegexValidator
from django.http import QueryDict

from apps.approvals.requests.ballot import Ballot
from apps.core.forms import clean_or_raise


class StatementsField(forms.Field):
    """The text of each checked data loss and risk. It is compared with the request's own while that is locked."""

    widget = forms.MultipleHiddenInput

    def to_python(self, value: Iterable[str] | None) -> list[str]:
        return list(value or [])


class AcceptanceForm(forms.Form):
    """The data loss and risks that the user accepted, and the service name that they typed."""

    accepts = StatementsField(required=False)
    confirm = forms.CharField(required=False, strip=False)


class VoteForm(AcceptanceForm):
    """An approval or rejection of the content that was displayed."""

    hash_field = "content_hash"

    decision = forms.CharField(required=False, strip=False)
    note = forms.CharField(required=False)

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.fields[self.hash_field] = forms.CharField(required=False, strip=False)

    def to_ballot(self) -> Ballot:
        """Return the submitted ballot. Raises `InvalidInputError`."""
        data = clean_or_raise(self)
        return Ballot(
            data["decision"], data[self.hash_field], note=data["note"], accepts=data["accepts"], confirm=data["confirm"]
        )


class ReminderForm(forms.Form):
    """The position of the approver slot to remind. If it is empty, all pending approvers are reminded."""

    slot_position = forms.CharField(
        required=False,
        strip=False,
        validators=[RegexValidator(r"\A[0-9]{1,3}\Z", "No pending approval found at this position.")],
    )

    def get_position(self) -> int | None:
        """Return the position, if any. Raises `InvalidInputError`."""
        position = clean_or_raise(self)["slot_position"]
        return int(position) if position else None


class BreakGlassSwitchForm(forms.Form):
    """Enables or disables break-glass."""

    allowed = forms.CharField(required=False, strip=False)

    def clean_allowed(self) -> bool:
        return bool(self.cleaned_data["allowed"] == "yes")


class BreakGlassReviewForm(forms.Form):
    """The review of another person's break-glass session."""

    review = forms.CharField(required=False, strip=False)


class BreakGlassStartForm(AcceptanceForm):
    """Starts the displayed content without approval."""

    content_hash = forms.CharField(required=False, strip=False)
    reason = forms.CharField(required=False, strip=False)


def read_submitted_vote(data: QueryDict | None) -> Ballot:
    """Return the values that refill a vote form, without validating them."""
    data = data or QueryDict()
    return Ballot(
        decision=data.get("decision", ""),
        content_hash="",
        note=data.get("note", ""),
        accepts=data.getlist("accepts"),
        confirm=data.get("confirm", ""),
    )
