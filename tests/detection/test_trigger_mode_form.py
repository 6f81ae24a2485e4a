"""The form that selects a trigger's action."""

import pytest
from django.urls import reverse

from tests.editor_pages import OpenForm
from tests.support.clients import sign_in

pytestmark = pytest.mark.core


@pytest.mark.django_db(transaction=True)
def test_stale_form_does_not_turn_a_trigger_back_on(watch):
    browser = sign_in(watch.person)
    newer, untouched, conflicting = (
        OpenForm(browser, reverse("detection:automatic_rollbacks"), "mode") for _ in range(3)
    )
    assert newer.save(mode="off") == 302
    assert untouched.save() == 302
    assert conflicting.save(mode="suggest") == 422
    assert conflicting.conflict_values == ["Propose only", "Off"]

    assert conflicting.save() == 302
    watch.refresh_from_db()
    assert list(watch.modes.values()) == ["suggest"]
