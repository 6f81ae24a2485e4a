"""Choosing, changing and confirming the emergency rule in the browser."""

import pytest

from apps.accounts.models import Organisation
from apps.approvals import events
from apps.approvals.baseline.unreviewed import list_unconfirmed_break_glass
from apps.approvals.break_glass.rule import RECOMMENDED_RULE, BreakGlassRule, load_rule
from apps.approvals.models import ApprovalRequest
from apps.communications.approvals.break_glass import send_upgrade_notices
from apps.notifications.models import Notification
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD, PersonFactory
from tests.approvals.conftest import expire_recent_sign_in
from tests.approvals.support.break_glass import enable_break_glass
from tests.db_snapshots import shared_rows
from tests.editor_pages import OpenForm
from tests.readiness import breakages
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.support.clients import sign_in

pytestmark = pytest.mark.core

__all__ = ["scenario"]

SETUP_URL, EDIT_URL, CONFIRMATION_URL = "/start/approvals/", "/rules/emergency/", "/rules/emergency/confirmation/"
REVIEW_TASK = "Review the emergency rule"


@pytest.fixture
@shared_rows()
def admin(transactional_db):
    return PersonFactory(roles=["admin"], name="Ida")


def add_colleague(admin, role="incident-commander"):
    return PersonFactory(organisation=admin.organisation, roles=[role])


def open_form(person, url=EDIT_URL):
    return OpenForm(sign_in(person), url, "allowed")


def open_review(person):
    return OpenForm(sign_in(person), "/rules/", "baseline_number")


def test_setup_preselects_the_recommended_rule(admin):
    assert open_form(admin).data["allowed"] == ["no"]
    assert open_form(admin, SETUP_URL).save() == 302
    assert load_rule(admin.organisation_id) == RECOMMENDED_RULE


def test_setup_remembers_always_two_people(admin):
    assert not sign_in(admin).get("/start/").context["progress"].has_emergency_rule
    stale_form = open_form(admin, SETUP_URL)

    assert open_form(admin, SETUP_URL).save(allowed="no") == 302
    assert stale_form.save() == 302

    assert load_rule(admin.organisation_id) == BreakGlassRule()
    assert sign_in(admin).get("/start/").context["progress"].has_emergency_rule
    assert open_form(admin, SETUP_URL).data["allowed"] == ["no"]
    assert Event.objects.filter(kind=events.BREAK_GLASS_DECLINED.name).count() == 1


def test_answer_needs_a_recent_sign_in(admin):
    browser = sign_in(admin)
    form = OpenForm(browser, SETUP_URL, "allowed")
    expire_recent_sign_in(browser)
    form.save(covers_data_loss="on")
    assert not load_rule(admin.organisation_id).enabled

    browser.post("/accounts/reauthenticate/", {"password": PASSWORD})
    form.save(covers_data_loss="on")
    assert load_rule(admin.organisation_id) == BreakGlassRule(True, True, True)


def test_widening_is_shown_as_pending_while_narrowing_applies(admin):
    enable_break_glass(admin.organisation, covers_data_loss=False)
    add_colleague(admin)

    assert open_form(admin).save(covers_fix=[], covers_data_loss="on") == 302

    for url in ("/rules/", "/start/"):
        context = sign_in(admin).get(url).context
        assert context["emergency_rule"] == BreakGlassRule(enabled=True)
        assert len(context["pending_changes"]) == 1
    assert ApprovalRequest.objects.get(state="open").title.startswith("Widen break-glass")


def test_widening_is_not_offered_if_no_one_could_approve_it(admin):
    stale_form = open_form(admin)
    add_colleague(admin, "admin")

    assert 'value="yes" autocomplete="off" disabled' in open_form(admin, SETUP_URL).html
    assert "/rules/self-approval/" not in sign_in(admin).get("/rules/").text
    assert stale_form.save(allowed="yes") == 422
    assert not load_rule(admin.organisation_id).enabled


@pytest.mark.parametrize(("has_approvers", "status"), [(True, 302), (False, 200)])
def test_turning_off_warns_first_if_no_one_could_approve(scenario, has_approvers, status):
    breakages.use_playbook(scenario, ONLY_HOSTING)
    admin = add_colleague(scenario.rae, "admin")
    add_colleague(admin, "security-specialist")  # for the default rule on personal data
    enable_break_glass(scenario.organisation)
    if not has_approvers:
        breakages.remove_roles(scenario.cleo)
    form = open_form(admin)

    assert form.save(allowed="no") == status

    if not has_approvers:
        assert load_rule(admin.organisation_id).enabled
        assert form.save() == 302
    assert not load_rule(admin.organisation_id).enabled


def test_released_switches_keep_working(admin):
    browser = sign_in(admin)
    assert 'action="/rules/self-approval/"' in browser.get("/rules/").text
    browser.post("/rules/self-approval/")
    assert load_rule(admin.organisation_id) == RECOMMENDED_RULE

    open_form(admin).save(covers_data_loss="on")
    browser.post("/approvals/break-glass/permission/", {"allowed": "yes"})
    assert load_rule(admin.organisation_id).covers_data_loss
    browser.post("/approvals/break-glass/permission/", {"allowed": "no"})
    assert not load_rule(admin.organisation_id).enabled


def test_only_a_colleague_confirms_a_rule_that_was_chosen_alone(admin):
    open_form(admin, SETUP_URL).save()
    colleague = add_colleague(admin)
    assert REVIEW_TASK in sign_in(colleague).get("/").text
    assert "/rules/#emergency-rule" in sign_in(colleague).get("/").text
    assert REVIEW_TASK not in sign_in(admin).get("/").text
    assert sign_in(admin).get("/unreviewed-changes/").context["may_request"]
    assert not sign_in(colleague).get("/unreviewed-changes/").context["may_request"], "Ida cannot approve a review."
    review = open_review(colleague)

    sign_in(admin).post(CONFIRMATION_URL, review.data)
    assert sign_in(colleague).post(CONFIRMATION_URL, {"baseline_number": 0}).status_code == 409
    assert list_unconfirmed_break_glass(admin.organisation_id)

    assert review.save() == 302
    assert not list_unconfirmed_break_glass(admin.organisation_id)
    assert REVIEW_TASK not in sign_in(colleague).get("/").text
    assert load_rule(admin.organisation_id) == RECOMMENDED_RULE


def test_administrators_are_told_of_the_upgrade_once(admin):
    enable_break_glass(admin.organisation, by=admin)
    add_colleague(admin)
    PersonFactory(roles=["admin"])  # of an organisation that has disabled break-glass since
    Organisation.objects.update(break_glass_notice_due=True)

    assert [send_upgrade_notices(), send_upgrade_notices()] == [2, 0]

    assert Notification.objects.get().person == admin
    assert REVIEW_TASK in sign_in(admin).get("/").text
    open_review(admin).save()
    assert REVIEW_TASK not in sign_in(admin).get("/").text
    assert list_unconfirmed_break_glass(admin.organisation_id), "The colleague has still not reviewed it."
