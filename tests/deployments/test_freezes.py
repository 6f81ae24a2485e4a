"""The kill switch and the release freeze: their scopes and two-person lifting."""

import threading

import pytest
from django.db import connection, transaction

from apps.accounts.models import Organisation, Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.handlers import get_facts
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.deployments.freezes import freeze_all
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.freezes.lifting import request_lift
from apps.deployments.models import Environment, Freeze, FreezeSwitch
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from apps.timeline.isolation.row_security import clear_tenant, set_tenant
from apps.timeline.models import Event, EventCursor
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.errors import raises_code
from tests.timeline.consuming import crashing_after_commit


def create_freeze(person: Person, scope: str = "organisation", stops: str = "rollbacks", **target: object) -> Freeze:
    """Create a freeze as `person`. `stops` is the blocked action; `target` is the service or environment in scope."""
    return start_freeze(person.organisation, by=person, stops=stops, scope=scope, reason="Look first", **target)


def is_frozen(environment: Environment) -> bool:
    return FreezeSwitch.objects.get(environment=environment).frozen


def approve(approval_request: ApprovalRequest, person: Person) -> None:
    questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=person)


@pytest.fixture
def staging(production: Environment) -> Environment:
    return EnvironmentFactory(service=production.service, name="staging", kind="staging")


@pytest.fixture
def other_environment(mavericks: Organisation) -> Environment:
    return EnvironmentFactory(service=ServiceFactory(organisation=mavericks, slug="other"))


def test_each_scope_freezes_its_environments(
    production: Environment, staging: Environment, other_environment: Environment, ivo: Person
) -> None:
    environments = (production, staging, other_environment)
    create_freeze(ivo, "environment", environment=production)
    assert [is_frozen(environment) for environment in environments] == [True, False, False]
    create_freeze(ivo, "service", service=production.service)
    assert [is_frozen(environment) for environment in environments] == [True, True, False]
    create_freeze(ivo, "organisation")
    assert [is_frozen(environment) for environment in environments] == [True, True, True]


def test_freeze_does_not_affect_other_organisations(production: Environment, mallory: Person) -> None:
    create_freeze(mallory)

    assert not is_frozen(production)


def test_deployment_freeze_does_not_block_rollbacks(production: Environment, ivo: Person) -> None:
    create_freeze(ivo, stops="deployments")

    assert not is_frozen(production)


def test_freeze_is_audited_with_its_reason(production: Environment, ivo: Person) -> None:
    freeze = create_freeze(ivo, "environment", environment=production)

    event = Event.objects.get(kind="freeze.made")
    assert event.text == "Ivo froze rollbacks for portal production: Look first"
    assert (event.subject_id, freeze.created_by) == (str(freeze.pk), ivo)


def test_stakeholder_cannot_freeze(production: Environment, sam: Person) -> None:
    with pytest.raises(ForbiddenError, match="set or lift freezes"):
        create_freeze(sam)
    assert not Freeze.objects.exists()


@pytest.mark.parametrize(
    ("fields", "field"),
    [
        ({"stops": "lunch"}, "stops"),
        ({"scope": "street"}, "scope"),
        ({"scope": "environment"}, "environment"),
        ({"scope": "service"}, "service"),
        ({"reason": " "}, "reason"),
    ],
)
def test_invalid_freeze_reports_field(ivo: Person, fields: dict[str, str], field: str) -> None:
    fields = {"stops": "rollbacks", "scope": "organisation", "reason": "Look first", **fields}

    with pytest.raises(InvalidInputError) as exc_info:
        start_freeze(ivo.organisation, by=ivo, **fields)

    assert exc_info.value.extra["field"] == field


def test_second_person_approves_lifting_freeze(production: Environment, ivo: Person, ada: Person) -> None:
    freeze = create_freeze(ivo, "environment", environment=production)

    approval_request = request_lift(freeze, by=ivo, reason="Looked")

    assert is_frozen(production)
    with pytest.raises(ForbiddenError, match="You cannot approve your own request"):
        approve(approval_request, ivo)
    approve(approval_request, ada)
    freeze.refresh_from_db()
    assert not is_frozen(production)
    assert freeze.lifted_by == ada
    assert Event.objects.filter(kind="freeze.lifted").get().text == (
        "Rollbacks for portal production are no longer frozen. Approved by Ada."
    )


def test_lifting_narrow_freeze_keeps_wider_freeze_active(production: Environment, ivo: Person, ada: Person) -> None:
    narrow = create_freeze(ivo, "environment", environment=production)
    create_freeze(ivo, "organisation")

    approve(request_lift(narrow, by=ivo, reason="Looked"), ada)

    assert is_frozen(production)


def test_lift_request_is_rejected_if_pending_or_already_lifted(
    production: Environment, ivo: Person, ada: Person
) -> None:
    freeze = create_freeze(ivo)
    approval_request = request_lift(freeze, by=ivo, reason="Looked")

    with raises_code("already_asked"):
        request_lift(freeze, by=ada, reason="Looked")
    approve(approval_request, ada)
    with raises_code("already_lifted"):
        request_lift(freeze, by=ivo, reason="Looked")


def test_lifting_can_be_requested_again_after_rejection(production: Environment, ivo: Person, ada: Person) -> None:
    freeze = create_freeze(ivo)
    approval_request = request_lift(freeze, by=ivo, reason="Looked")
    questions.cast_vote(approval_request, Ballot("reject", approval_request.content_hash), by=ada)

    second_request = request_lift(freeze, by=ivo, reason="Looked again")

    assert second_request.pk != approval_request.pk
    assert is_frozen(production)


def test_lift_request_requires_another_approver(production: Environment, ivo: Person) -> None:
    freeze = create_freeze(ivo)

    with raises_code("nobody_else"):
        request_lift(freeze, by=ivo, reason="Looked")


def test_new_environment_inherits_active_freezes(production: Environment, ivo: Person) -> None:
    create_freeze(ivo, "service", service=production.service)

    assert is_frozen(EnvironmentFactory(service=production.service, name="staging"))
    assert not is_frozen(EnvironmentFactory(service=ServiceFactory(organisation=ivo.organisation)))


def test_organisation_admin_cannot_freeze_all_organisations(production: Environment, ada: Person) -> None:
    with pytest.raises(ForbiddenError, match="Only an installation operator"):
        create_freeze(ada, "all")


@pytest.mark.django_db(transaction=True)
def test_global_freeze_applies_to_all_organisations_until_lifted(production: Environment, mallory: Person) -> None:
    operator = PersonFactory(organisation=production.organisation, roles=["admin"])
    operator.user.is_superuser = True
    operator.user.save()
    approver = PersonFactory(organisation=production.organisation, roles=["incident-commander"])
    foreign_environment = EnvironmentFactory(service=ServiceFactory(organisation=mallory.organisation))

    freeze = create_freeze(operator, "all")
    later_organisation_environment = EnvironmentFactory(service=ServiceFactory(organisation=OrganisationFactory()))

    assert is_frozen(production)
    assert is_frozen(foreign_environment)
    assert is_frozen(later_organisation_environment)
    approve(request_lift(freeze, by=operator, reason="Looked"), approver)
    assert not is_frozen(production)
    assert not is_frozen(foreign_environment)
    assert not is_frozen(later_organisation_environment)


@pytest.mark.django_db(transaction=True)
def test_global_lift_survives_a_crash_and_leaves_a_newer_freeze(ivo: Person, ada: Person, mallory: Person) -> None:
    ada.user.is_superuser = True
    ada.user.save()
    freeze = create_freeze(ada, "all")
    with crashing_after_commit():
        approve(request_lift(freeze, by=ada, reason="Looked"), ivo)
    assert Freeze.objects.active().get().organisation == mallory.organisation
    newer_freeze = create_freeze(ada, "all")

    consume_events()

    assert [row.group_id for row in Freeze.objects.active()] == [newer_freeze.group_id] * 2


@pytest.mark.django_db(transaction=True)
def test_global_lift_reaches_other_organisations_from_a_tenant_request(
    ivo: Person, ada: Person, mallory: Person
) -> None:
    ada.user.is_superuser = True
    ada.user.save()
    approval_request = request_lift(create_freeze(ada, "all"), by=ada, reason="Looked")

    set_tenant(ivo.organisation_id)
    try:
        approve(approval_request, ivo)
        assert Freeze.objects.get().organisation == ivo.organisation
    finally:
        clear_tenant()

    assert not Freeze.objects.active().exists()
    assert Event.objects.get(organisation=mallory.organisation, kind="freeze.lifted").seq


@pytest.mark.django_db(transaction=True)
def test_non_operator_lifts_global_freeze_only_for_own_organisation(
    production: Environment, ivo: Person, ada: Person, mallory: Person
) -> None:
    foreign_environment = EnvironmentFactory(service=ServiceFactory(organisation=mallory.organisation))
    freeze_all(ivo.organisation, by=SYSTEM, stops="rollbacks", reason="Restored")

    approval_request = request_lift(Freeze.objects.get(organisation=ivo.organisation), by=ivo, reason="Looked")
    assert approval_request.title == "Lift the freeze on rollbacks for all services"
    assert "Other organisations stay frozen" in str(get_facts(approval_request))
    approve(approval_request, ada)
    EventCursor.objects.filter(handler="lift global freezes").update(seq=0)  # even if the whole log is replayed
    consume_events()

    assert not is_frozen(production)
    assert is_frozen(foreign_environment)
    event = Event.objects.get(kind="freeze.lifted")
    assert event.text == "Rollbacks for all services are no longer frozen. Approved by Ada."
    assert not is_frozen(EnvironmentFactory(service=production.service, name="staging")), (
        "a new environment must not inherit the lifted freeze"
    )


@pytest.mark.django_db(transaction=True)
def test_freeze_waits_for_in_flight_intent(production: Environment, ivo: Person) -> None:
    """An intent holds a share lock on the switch until it commits, so the freeze commits after it."""
    committed: list[str] = []

    def freeze_meanwhile() -> None:
        create_freeze(ivo, "environment", environment=production)
        committed.append("freeze")
        connection.close()

    thread = threading.Thread(target=freeze_meanwhile)
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SELECT frozen FROM deployments_freezeswitch FOR SHARE")
        thread.start()
        # Give the freeze time to finish; it must still be blocked on the lock.
        thread.join(0.5)
        committed.append("intent")
    thread.join(5)

    assert committed == ["intent", "freeze"]
