"""Lifting a freeze without a second user: by self-approval, or with break-glass during an incident."""

from datetime import timedelta
from io import StringIO

import pytest
from django.core.management import call_command
from django.utils import timezone

from apps.accounts.lifecycle import deactivate_person
from apps.approvals.break_glass.lifecycle import open_use
from apps.approvals.break_glass.rule import EmergencyAction
from apps.approvals.models import BreakGlass, Rule
from apps.approvals.requests import Ballot, cast_vote
from apps.deployments.freezes import freeze_all, start_freeze
from apps.deployments.freezes.lifting import request_lift
from apps.deployments.models import Freeze, FreezeSwitch, ScheduleInput
from apps.deployments.permissions import may_lift_alone
from apps.deployments.services.archiving import archive_environment
from apps.incidents.impact import add_environments
from apps.people.roles.changes import create_role, set_grant
from apps.readiness.lockout import list_warnings
from apps.rollbacks.planning.release_gate import get_freeze_refusal
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.failed_verification import add_scoped_person
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory
from tests.rollbacks.support.shared_resources import assert_database_refuses, grant
from tests.support.clients import make_api_client, sign_in

NEW_FREEZE = {"stops": "rollbacks", "scope": "organisation", "reason": "Provider outage"}


@pytest.fixture
def owner(production, ada):
    enable_break_glass(ada.organisation)
    return ada


def create_freeze(author, **overrides):
    return start_freeze(author.organisation, by=author, **{**NEW_FREEZE, **overrides})


def offers_lift(browser, freeze):
    return f"/freezes/{freeze.pk}/lifting/" in browser.get("/freezes/").text


def test_team_of_one_lifts_on_the_page(owner):
    browser = sign_in(owner)
    assert browser.post("/freezes/", NEW_FREEZE).status_code == 302
    assert "Lift now" in browser.get("/freezes/").text

    browser.post(f"/freezes/{Freeze.objects.get().pk}/lifting/", {"reason": "Recovered"})

    assert not FreezeSwitch.objects.get().frozen
    assert not BreakGlass.objects.exists()


@pytest.mark.parametrize("scope", [[], ["--all"]])
def test_team_of_one_lifts_by_command(owner, scope):
    OrganisationFactory()
    output = StringIO()
    for command in ("freeze", "unfreeze"):
        call_command(command, "--user", owner.email, "--reason", "Outage", *scope, stdout=output)

    assert "are no longer frozen" in output.getvalue()
    assert not Freeze.objects.active().exists()


def test_team_without_the_rule_is_warned_and_the_remedy_works(production, ada):
    browser = sign_in(ada)
    assert "enable break-glass" in browser.get("/freezes/new/").text
    assert browser.post("/freezes/", NEW_FREEZE).status_code == 422
    assert not Freeze.objects.exists()
    browser.post("/freezes/", {**NEW_FREEZE, "was_warned": "true"})
    freeze = Freeze.objects.get()
    assert not offers_lift(browser, freeze)

    enable_break_glass(ada.organisation, by=ada, covers_fix=False)

    assert offers_lift(browser, freeze)
    assert request_lift(freeze, by=ada, reason="Recovered").state == "granted"


def test_api_and_command_warn_of_a_rule_that_no_one_meets(production, ada, ivo):
    client = make_api_client(ada)
    assert client.post("/api/v1/freezes", NEW_FREEZE, "application/json").json()["lift_warning"] == ""
    Rule.objects.create(
        organisation=ada.organisation, name="Lifts", kinds=["freeze.lift"], required_approvers={"all_of": ["cto"]}
    )

    assert "CTO must approve" in client.post("/api/v1/freezes", NEW_FREEZE, "application/json").json()["lift_warning"]
    errors = StringIO()
    call_command("freeze", "--user", ada.email, "--reason", "Outage", stdout=StringIO(), stderr=errors)
    assert "CTO must approve" in errors.getvalue()


def test_user_who_can_only_freeze_is_neither_exempt_nor_overridden(owner, production):
    manager = add_scoped_person(production, ["see", "freeze"])
    first, second = (create_freeze(manager, scope="environment", environment=production) for _ in range(2))

    assert request_lift(first, by=manager, reason="Recovered").state == "open"
    lift_request = request_lift(second, by=owner, reason="Recovered")
    assert lift_request.state == "open"
    cast_vote(lift_request, Ballot("approve", lift_request.content_hash), by=manager)
    assert Freeze.objects.active().get() == first


def test_installation_operators_freeze_is_not_lifted_alone(owner, production):
    IncidentFactory(environment=production, by=owner)
    freeze = freeze_all(owner.organisation, by=SYSTEM, stops="rollbacks", reason="Upgrade")

    assert not offers_lift(sign_in(owner), freeze)
    with raises_code("nobody_else"):
        request_lift(freeze, by=owner, reason="Recovered")


def test_break_glass_needs_an_incident_in_a_frozen_environment(owner, ivo, production):
    staging = EnvironmentFactory(service=production.service, name="staging", kind="staging")
    incident = IncidentFactory(environment=staging, by=owner)
    freeze = create_freeze(owner, scope="environment", environment=production)
    lift_request = request_lift(freeze, by=owner, reason="Recovered")
    browser, link = sign_in(owner), f"/approvals/{lift_request.pk}/break-glass/"
    assert link not in browser.get("/freezes/").text
    with raises_code("break_glass_refused"):
        use_break_glass(lift_request, owner)

    add_environments(incident, [production], by=owner)

    assert link in browser.get("/freezes/").text
    assert use_break_glass(lift_request, owner).incident_id == incident.pk
    assert not Freeze.objects.active().exists()


def test_break_glass_never_overrides_an_active_colleague(owner, ivo, production):
    IncidentFactory(environment=production, by=owner)
    lift_request = request_lift(create_freeze(ivo), by=owner, reason="Recovered")

    with raises_code("break_glass_refused"):
        use_break_glass(lift_request, owner)


def test_break_glass_lifts_a_leavers_freeze_in_the_waiting_period(owner, ivo, production):
    freeze = create_freeze(ivo)
    deactivate_person(ivo, by=owner)
    browser = sign_in(owner)
    assert not offers_lift(browser, freeze)
    IncidentFactory(environment=production, by=owner)
    assert offers_lift(browser, freeze)

    page = browser.post(f"/freezes/{freeze.pk}/lifting/", {"reason": "Recovered", "break_glass": "true"}, follow=True)
    assert FreezeSwitch.objects.get().frozen
    assert "Reason for bypassing approval" in page.text
    use_break_glass(Freeze.objects.get().approval_request, owner)

    assert not FreezeSwitch.objects.get().frozen


def test_self_approval_replaces_a_request_that_the_leaver_never_answered(owner, ivo):
    freeze = create_freeze(ivo)
    unanswered = request_lift(freeze, by=owner, reason="Recovered")
    deactivate_person(ivo, by=SYSTEM)  # the operator's removal starts no waiting period
    assert offers_lift(sign_in(owner), freeze)

    request_lift(freeze, by=owner, reason="Recovered")

    unanswered.refresh_from_db()
    assert unanswered.state == "void"
    assert not FreezeSwitch.objects.get().frozen


def test_deployment_freeze_needs_the_fix_option_and_keeps_its_series(owner, ivo, production):
    IncidentFactory(environment=production, by=owner)
    now = timezone.now()
    schedule = ScheduleInput(starts_at=now - timedelta(hours=1), ends_at=now + timedelta(hours=1), repeat="daily")
    freeze = create_freeze(owner, stops="deployments", schedule=schedule)
    series_request = request_lift(freeze, by=owner, reason="Obsolete", series=True)
    with raises_code("break_glass_refused"):
        use_break_glass(series_request, owner)
    lift_request = request_lift(freeze, by=owner, reason="Deploy the fix")
    enable_break_glass(owner.organisation, covers_fix=False)
    with raises_code("break_glass_refused"):
        use_break_glass(lift_request, owner)

    enable_break_glass(owner.organisation)
    use_break_glass(lift_request, owner)

    assert Freeze.objects.get().get_state(timezone.now()) == "scheduled"


def create_staging_responder(production):
    """Return a user who may freeze everywhere but propose only in staging, and their incident there."""
    organisation = production.organisation
    enable_break_glass(organisation)
    role = create_role(organisation, name="Release manager", permission_codes=["see", "freeze"], by=SYSTEM)
    responder = PersonFactory(organisation=organisation, roles=[role.slug])
    staging = EnvironmentFactory(service=production.service, name="staging", kind="staging")
    grant(responder, staging)
    return responder, IncidentFactory(environment=staging, by=responder)


@pytest.mark.parametrize("scope", ["organisation", "service"])
def test_break_glass_needs_permission_in_the_frozen_production(ivo, production, scope):
    responder, incident = create_staging_responder(production)
    EnvironmentFactory(service=production.service, name="preview", kind="preview")
    other_production = EnvironmentFactory(service__organisation=production.organisation)
    if scope == "organisation":
        archive_environment(other_production, by=SYSTEM)
    freeze = create_freeze(responder, scope=scope, service=production.service if scope == "service" else None)
    lift_request = request_lift(freeze, by=responder, reason="Recovered")
    session = open_use(EmergencyAction(incident.environment, incident.pk), by=responder, reason="Down")
    with raises_code("break_glass_refused"):
        use_break_glass(lift_request, responder)
    assert_database_refuses(lift_request, session)

    staging_freeze = create_freeze(responder, scope="environment", environment=incident.environment)
    use_break_glass(request_lift(staging_freeze, by=responder, reason="Recovered"), responder)
    grant(responder, production)
    use_break_glass(lift_request, responder)
    assert not Freeze.objects.active().exists()


def test_self_approval_needs_permission_in_the_frozen_production(production):
    responder, _ = create_staging_responder(production)
    freeze = create_freeze(responder)
    with raises_code("nobody_else"):
        request_lift(freeze, by=responder, reason="Recovered")

    grant(responder, production)
    assert request_lift(freeze, by=responder, reason="Recovered").state == "granted"


def test_break_glass_lifts_a_freeze_whose_author_lost_the_role(owner, ivo, production):
    freeze = create_freeze(ivo)
    IncidentFactory(environment=production, by=owner)
    lift_request = request_lift(freeze, by=owner, reason="Recovered")
    ivo.roles.clear()

    use_break_glass(lift_request, owner)

    assert not Freeze.objects.active().exists()


@pytest.mark.parametrize(("scope", "is_protected"), [("production", True), ("service", True), ("staging", False)])
def test_freeze_is_protected_while_its_author_may_freeze_its_scope(owner, production, scope, is_protected):
    staging = EnvironmentFactory(service=production.service, name="staging", kind="staging")
    author = add_scoped_person(production, ["see", "freeze"])
    freeze = create_freeze(author, stops="deployments", scope="environment", environment=production)
    target = {"production": production, "service": production.service, "staging": staging}[scope]
    set_grant(author.roles.get(), production, permission_codes=["see"], by=SYSTEM)
    set_grant(author.roles.get(), target, permission_codes=["see", "freeze"], by=SYSTEM)

    assert may_lift_alone(owner, freeze).ok is not is_protected
    assert bool(get_freeze_refusal(production, owner)) is is_protected


@pytest.mark.parametrize("has_break_glass", [False, True])
def test_removing_an_author_warns_if_no_one_could_lift_their_freeze(production, ada, ivo, has_break_glass):
    if has_break_glass:
        enable_break_glass(ada.organisation)
    create_freeze(ivo)

    warnings = list_warnings(ada, lambda: deactivate_person(ivo, by=ada))

    assert ("unliftable_freeze" in [warning.code for warning in warnings]) is not has_break_glass
