"""Every team can lift the freeze after a restore, and no one can pass off another freeze as one."""

from io import StringIO

import pytest
from django.core.management import CommandError, call_command
from django.db import IntegrityError, transaction

from apps.accounts.lifecycle import deactivate_person
from apps.approvals.break_glass.lifecycle import open_use
from apps.approvals.break_glass.rule import EmergencyAction
from apps.approvals.requests import Ballot, cast_vote
from apps.deployments.events import GLOBAL_LIFT_APPROVED
from apps.deployments.freezes import freeze_all, start_freeze
from apps.deployments.freezes.lifting import request_lift
from apps.deployments.models import Freeze, FreezeOrigin, FreezeSwitch
from apps.deployments.permissions import may_lift_alone
from apps.rollbacks.engine import restore_guard
from apps.timeline.audit_log import SYSTEM
from apps.timeline.isolation.row_security import clear_tenant, set_tenant
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.approvals.support.break_glass import enable_break_glass, use_break_glass
from tests.deployments.factories import EnvironmentFactory
from tests.errors import raises_code
from tests.incidents.factories import IncidentFactory
from tests.rollbacks.support.shared_resources import assert_database_refuses
from tests.support.clients import make_api_client, sign_in
from tests.support.migrations import run_migration_sql, run_sql

RESTORE_REASON = restore_guard.RESTORE_MESSAGE.format(before="a backup", now="1/00000001")


@pytest.fixture
def owner(production, ada):
    """The only user of an organisation that allows break-glass."""
    enable_break_glass(ada.organisation)
    return ada


def create_team_of_one():
    person = PersonFactory(roles=["admin"])
    EnvironmentFactory(service__organisation=person.organisation)
    enable_break_glass(person.organisation)
    return person


def restore():
    restore_guard.halt_as_copy("a backup")


def migrate_origins(freezes):
    """Store the freezes without an origin, as versions before 0.10.0 did, and migrate them."""
    run_sql("ALTER TABLE deployments_freeze DROP CONSTRAINT freeze_origin_is_valid")
    freezes.update(origin="")
    run_migration_sql("deployments.0045_freeze_origins")


def get_freeze(person):
    return Freeze.objects.active().get(organisation=person.organisation)


def is_frozen(person):
    return FreezeSwitch.objects.get(organisation=person.organisation).frozen


def unfreeze(person, *arguments):
    output = StringIO()
    call_command("unfreeze", "--user", person.email, "--reason", "Reviewed", *arguments, stdout=output)
    return output.getvalue()


def lift_in_browser(person):
    browser = sign_in(person)
    assert "Lift now" in browser.get("/freezes/").text
    browser.post(f"/freezes/{get_freeze(person).pk}/lifting/", {"reason": "Reviewed"})


def lift_by_api(person):
    path = f"/api/v1/freezes/{get_freeze(person).pk}/lifting"
    assert make_api_client(person).post(path, {"reason": "Reviewed"}, "application/json").json()["state"] == "lifted"


def lift_by_command(person):
    assert "Other organisations stay frozen" in unfreeze(person, "--all")


@pytest.mark.parametrize("is_operator", [False, True])
@pytest.mark.parametrize("lift", [lift_in_browser, lift_by_api, lift_by_command])
def test_team_of_one_lifts_only_its_own_organisation(owner, lift, is_operator):
    owner.user.is_superuser = is_operator
    owner.user.save()
    neighbour = create_team_of_one()
    restore()

    lift(owner)

    with pytest.raises(CommandError, match="already lifted"):
        unfreeze(owner, "--all")
    assert not is_frozen(owner)
    assert is_frozen(neighbour)
    assert not Event.objects.filter(kind=GLOBAL_LIFT_APPROVED.name).exists()


@pytest.mark.parametrize("is_migrated", [False, True])
def test_restore_freeze_is_recognised_in_old_rows_and_new_organisations(owner, is_migrated):
    restore()
    if is_migrated:
        migrate_origins(Freeze.objects.all())
    newcomer = create_team_of_one()
    assert get_freeze(newcomer).origin == FreezeOrigin.RESTORE

    lift_in_browser(owner)
    lift_in_browser(newcomer)

    assert not Freeze.objects.active().exists()


@pytest.mark.parametrize(
    ("stops", "reason", "stored_origin", "expected"),
    [
        ("rollbacks", RESTORE_REASON, FreezeOrigin.RESTORE, "restore"),
        ("rollbacks", "Maintenance", FreezeOrigin.OPERATOR, "operator"),
        ("deployments", RESTORE_REASON, FreezeOrigin.OPERATOR, "operator"),
    ],
)
def test_migration_classifies_global_freezes_without_an_author(owner, stops, reason, stored_origin, expected):
    create_team_of_one()
    freeze_all(owner.organisation, by=SYSTEM, stops=stops, reason=reason, origin=stored_origin)
    migrate_origins(Freeze.objects.all())
    assert list(Freeze.objects.values_list("origin", flat=True)) == [expected] * 2


def test_migration_follows_a_stored_origin_and_leaves_a_users_freeze_to_them(owner):
    neighbour = create_team_of_one()
    freeze_all(neighbour.organisation, by=SYSTEM, stops="rollbacks", reason=RESTORE_REASON)
    start_freeze(owner.organisation, by=owner, stops="rollbacks", scope="organisation", reason=RESTORE_REASON)
    migrate_origins(Freeze.objects.filter(organisation=owner.organisation))
    assert set(Freeze.objects.values_list("scope", "origin")) == {("all", "operator"), ("organisation", "user")}


def test_reason_does_not_matter_once_the_origin_is_stored(owner):
    restore()
    Freeze.objects.update(reason="Reworded")

    assert restore_guard.get_restore_freezes().exists()
    assert may_lift_alone(owner, get_freeze(owner))


@pytest.mark.parametrize("is_migrated", [False, True])
def test_operators_freeze_with_the_same_reason_stays_protected(owner, is_migrated):
    operator = create_team_of_one()
    freeze_all(operator.organisation, by=operator, stops="rollbacks", reason=RESTORE_REASON)
    if is_migrated:
        migrate_origins(Freeze.objects.all())
    newcomer = create_team_of_one()

    assert not restore_guard.get_restore_freezes().exists()
    for person in (owner, newcomer):
        with pytest.raises(CommandError, match="installation operator"):
            unfreeze(person, "--all")
        freeze = get_freeze(person)
        set_tenant(person.organisation_id)  # hides the row that names the operator
        try:
            with raises_code("nobody_else"):
                request_lift(freeze, by=person, reason="Reviewed")
            assert not may_lift_alone(person, freeze)
        finally:
            clear_tenant()


def test_users_freeze_cannot_become_a_restore_freeze(owner, ivo):
    freeze = start_freeze(ivo.organisation, by=ivo, stops="rollbacks", scope="organisation", reason=RESTORE_REASON)

    assert not freeze.is_from_restore
    for origin in (FreezeOrigin.RESTORE, ""):
        with pytest.raises(IntegrityError, match="freeze_origin_is_valid"), transaction.atomic():
            Freeze.objects.update(origin=origin)


def test_team_of_two_needs_both_users_even_in_an_incident(owner, ivo, production):
    incident = IncidentFactory(environment=production, by=owner)
    restore()
    with pytest.raises(CommandError, match="--all requires --approver"):
        unfreeze(owner, "--all")
    lift_request = request_lift(get_freeze(owner), by=owner, reason="Reviewed")
    with raises_code("break_glass_refused"):
        use_break_glass(lift_request, owner)
    assert_database_refuses(lift_request, open_use(EmergencyAction(production, incident.pk), by=owner, reason="Down"))

    cast_vote(lift_request, Ballot("approve", lift_request.content_hash), by=ivo)

    assert not is_frozen(owner)


def test_user_whose_colleague_was_just_removed_needs_break_glass(owner, ivo, production):
    restore()
    deactivate_person(ivo, by=owner)
    with pytest.raises(CommandError, match="only during an incident"):
        unfreeze(owner, "--all")
    IncidentFactory(environment=production, by=owner)
    with pytest.raises(CommandError, match="Use break-glass"):
        unfreeze(owner, "--all")
    assert "Lift with break-glass" in sign_in(owner).get("/freezes/").text

    use_break_glass(request_lift(get_freeze(owner), by=owner, reason="Reviewed"), owner)

    assert not is_frozen(owner)


def test_refusals_name_remedies_that_work(production, ada):
    restore()
    assert "enable break-glass" in sign_in(ada).get("/freezes/").text
    with pytest.raises(CommandError, match="Use --all"):
        unfreeze(ada)
    with pytest.raises(CommandError, match="enable break-glass"):
        unfreeze(ada, "--all")

    enable_break_glass(ada.organisation, by=ada)
    unfreeze(ada, "--all")

    assert not is_frozen(ada)


def test_operator_lifts_the_others_after_lifting_their_own_organisation(owner):
    neighbour = create_team_of_one()
    freeze_all(owner.organisation, by=owner, stops="rollbacks", reason="Upgrade")
    lift_in_browser(owner)
    assert is_frozen(neighbour)

    unfreeze(owner, "--all")

    assert not is_frozen(neighbour)


def test_two_users_lift_the_others_after_lifting_their_own_organisation(owner, ivo, sam):
    neighbour = create_team_of_one()
    restore()
    lift_request = request_lift(get_freeze(owner), by=owner, reason="Reviewed")
    cast_vote(lift_request, Ballot("approve", lift_request.content_hash), by=ivo)
    for arguments in ([], ["--approver", owner.email], ["--approver", sam.email]):
        with pytest.raises(CommandError):
            unfreeze(owner, "--all", *arguments)
    assert is_frozen(neighbour)

    unfreeze(owner, "--all", "--approver", ivo.email)

    assert not is_frozen(neighbour)


def test_restoring_a_partly_lifted_freeze_freezes_every_organisation(owner):
    create_team_of_one()
    restore()
    request_lift(get_freeze(owner), by=owner, reason="Reviewed")

    restore()

    assert is_frozen(owner)
