"""The vote and reminder forms parse their input without making a guard less strict."""

import pytest
from django.http import QueryDict

from apps.approvals.requests.ballot import Ballot
from apps.approvals.views.forms import ReminderForm, VoteForm
from apps.core.exceptions import InvalidInputError
from apps.rollbacks.views.forms import PlanVoteForm


def test_ballot_keeps_the_exact_hash_and_accepted_statements() -> None:
    data = QueryDict("decision=approve&content_hash=abc+&accepts=+Loss&accepts=Risk&confirm=portal&note=+Go+")
    expected = Ballot("approve", "abc ", note="Go", accepts=[" Loss", "Risk"], confirm="portal")
    assert VoteForm(data).to_ballot() == expected


@pytest.mark.parametrize(
    ("form_class", "query", "is_approval"),
    [(PlanVoteForm, "plan_hash=abc", True), (PlanVoteForm, "decision=", False), (VoteForm, "content_hash=abc", False)],
)
def test_only_the_plan_form_approves_without_a_decision(
    form_class: type[VoteForm], query: str, is_approval: bool
) -> None:
    assert form_class(QueryDict(query)).to_ballot().is_approval is is_approval


@pytest.mark.parametrize(("query", "position"), [("", None), ("slot_position=", None), ("slot_position=2", 2)])
def test_reminder_position_is_optional(query: str, position: int | None) -> None:
    assert ReminderForm(QueryDict(query)).get_position() == position


@pytest.mark.parametrize("text", ["x", "-1", "1000", "1%0A", "%D9%A1", "%00"])
def test_invalid_reminder_position_is_rejected(text: str) -> None:
    with pytest.raises(InvalidInputError) as error:
        ReminderForm(QueryDict(f"slot_position={text}")).get_position()
    assert error.value.extra["field"] == "slot_position"
