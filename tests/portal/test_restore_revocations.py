"""A restore does not revive access that ended after the backup."""

import json
from collections.abc import Callable
from io import StringIO
from unittest.mock import Mock

import pytest
from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount
from django.contrib.sessions.models import Session
from django.db import OperationalError, connection, transaction
from django.test import Client
from django.utils import timezone

from apps.accounts import events, lifecycle
from apps.accounts.authentication import sessions
from apps.accounts.models import GroupMapping, Person, Role, ScimGroup, ScimGroupMember, User
from apps.accounts.permission_codes import APPROVE, OPERATE, PROPOSE
from apps.accounts.permissions import may
from apps.approvals.baseline.advancing import leave_unreviewed
from apps.approvals.baseline.entries import load_changes
from apps.approvals.rule_lifecycle import change_rule, retire_rule
from apps.approvals.rule_lifecycle import create_rule as create_approval_rule
from apps.approvals.rules.removed_approvers import works_alone
from apps.chat.accounts import unlink_account
from apps.communications.incidents import routes
from apps.deployments import events as deployment_events
from apps.deployments.freezes.lifecycle import start_freeze
from apps.deployments.freezes.lifting import lift, request_lift
from apps.deployments.models import EnvironmentConnection, Freeze
from apps.deployments.models.monitoring import MonitoringChange
from apps.deployments.services.monitoring_settings import save_monitoring
from apps.detection.pre_approvals import lifecycle as pre_approvals
from apps.drills import calendar_feed
from apps.incidents import events as incident_events
from apps.notifications.audiences import is_internal_channel
from apps.notifications.models import ChatAccount, Device
from apps.notifications.people.devices import deactivate_device
from apps.people.access import tokens
from apps.people.roles import changes, directory_groups
from apps.people.scim import tokens as scim_tokens
from apps.people.users import erasure
from apps.portal.backup.revocations import journal
from apps.portal.backup.revocations.reapply import reapply_revocations
from apps.portal.backup.revocations.report import REVIEW_CHECKLIST, Report
from apps.portal.management.commands import prepare
from apps.portal.monitoring.doctor.database import check_unfinished_restore
from apps.postmortems import events as postmortem_events
from apps.postmortems import sharing
from apps.postmortems.models import Postmortem
from apps.providers import encryption
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from apps.providers.runners import lifecycle as runners
from apps.rollbacks.engine.restore_guard import halt_as_copy
from apps.status_pages import events as status_events
from apps.status_pages.models import StatusPage, Subscription
from apps.status_pages.status_page import shared_links
from apps.status_pages.subscribers import subscriptions
from apps.timeline.audit.verifier import verify_chain
from apps.timeline.audit_log import SYSTEM, get_events_about, record_event
from apps.timeline.models import Event
from apps.webhooks import lifecycle as webhooks
from apps.webhooks.models import WebhookEndpoint
from rollback_portal.distribution import VERSION
from tests.accounts.factories import PersonFactory, RoleFactory, TokenFactory
from tests.approvals.support.break_glass import enable_break_glass, end_waiting_period, use_break_glass
from tests.deployments.factories import EnvironmentFactory
from tests.detection.conftest import calm_scenario, pre_approval, scenario, watch
from tests.incidents.factories import IncidentFactory
from tests.portal.support.backups import Backup, admin, colleague, execute, is_accepted, reload, single_connection
from tests.providers.factories import ConnectionFactory

__all__ = ["admin", "calm_scenario", "colleague", "pre_approval", "scenario", "single_connection", "watch"]
pytestmark = pytest.mark.django_db


def list_origins(subject, kind) -> list[tuple]:
    return list(get_events_about(subject).filter(kind=kind.name).values_list("actor_id", "actor_name", "occurred_at"))


def create_token(admin: Person) -> tuple:
    return TokenFactory(person=admin), "revoked_at", tokens.revoke_token


def create_scim_token(admin: Person) -> tuple:
    return scim_tokens.create_token(by=admin).token, "revoked_at", lambda _token, by: scim_tokens.revoke_token(by=by)


def create_runner(admin: Person) -> tuple:
    runner, enrolment_token = runners.create_runner(admin.organisation, by=admin, name="web-1", environments=["shop/*"])
    runners.enrol(enrolment_token, hostname="web-1", version=VERSION)
    return runner, "revoked_at", runners.revoke_runner


def create_link(admin: Person) -> tuple:
    incident = IncidentFactory(environment=EnvironmentFactory(service__organisation=admin.organisation))
    return shared_links.create_link(incident, by=admin, audience="stakeholder"), "revoked_at", shared_links.revoke


def create_calendar(admin: Person) -> tuple:
    return calendar_feed.create(by=admin, name="Phone"), "revoked_at", calendar_feed.revoke


def create_device(admin: Person) -> tuple:
    return Device.objects.create(organisation=admin.organisation, person=admin), "ended_at", deactivate_device


def create_chat_account(admin: Person) -> tuple:
    account = ChatAccount.objects.create(organisation=admin.organisation, person=admin, expires_at=timezone.now())
    return account, "ended_at", unlink_account


def create_connection(admin: Person) -> tuple:
    return ConnectionFactory(organisation=admin.organisation), "removed_at", connections.remove


def create_rule(admin: Person, name: str = "Customers", chat=None) -> tuple:
    chat = chat or ConnectionFactory(
        organisation=admin.organisation, provider="slack", settings={"channel": "help"}, credentials={"bot_token": "a"}
    )
    rule = routes.create_route(admin.organisation, by=admin, name=name, audience="public", connection=chat)
    return rule, "retired_at", routes.retire_route


@pytest.mark.parametrize(
    "create",
    [
        create_token,
        create_scim_token,
        create_runner,
        create_link,
        create_calendar,
        create_device,
        create_chat_account,
        create_connection,
        create_rule,
    ],
)
def test_revocation_keeps_its_time_and_actor_through_two_restores(admin: Person, create: Callable) -> None:
    row, field, revoke = create(admin)
    backup = Backup()
    revoke(row, by=admin)
    ended_at = getattr(reload(row), field)
    kind = get_events_about(row).latest("seq").kind

    for _ in range(2):
        report = backup.restore()
        assert (len(report.reapplied), report.to_review, report.is_incomplete) == (1, [], False)
        assert getattr(reload(row), field) == ended_at
        event = get_events_about(row).get(kind=kind)
        assert (event.actor_id, event.occurred_at) == (admin.pk, ended_at)
    assert verify_chain(admin.organisation_id).fault is None
    assert not journal.is_restore_unfinished()


@pytest.mark.parametrize(
    ("create", "is_credential"),
    [
        *((create, True) for create in (create_token, create_scim_token, create_runner, create_link, create_calendar)),
        *((create, True) for create in (create_device, create_chat_account)),
        *((create, False) for create in (create_connection, create_rule)),
    ],
)
def test_skipping_revives_no_credential_and_lists_the_rest(
    admin: Person, create: Callable, is_credential: bool
) -> None:
    row, field, revoke = create(admin)
    backup = Backup()
    revoke(row, by=admin)
    report = backup.restore(backup.time)
    assert bool(getattr(reload(row), field)) == is_credential
    assert (len(report.to_review), len(report.skipped)) == (1, 0 if is_credential else 1)


def test_skipping_does_not_reconnect_a_replaced_machine(admin: Person) -> None:
    runner, *_ = create_runner(admin)
    backup = Backup()
    runners.enrol(runners.renew_enrolment_token(runner, by=admin)[1], hostname="new", version=VERSION)
    backup.restore(backup.time)
    assert reload(runner).token_hash is None


def test_pre_approval_stays_ended(calm_scenario, pre_approval) -> None:
    with transaction.atomic():  # the scenario commits its rows
        backup = Backup()
        ended_at = pre_approvals.end(pre_approval, by=calm_scenario.rae, reason="no longer needed").ended_at
        backup.load()
        assert reload(pre_approval).ended_at is None
        assert reapply_revocations().to_review == []
        assert reload(pre_approval).ended_at == ended_at
        transaction.set_rollback(True)


def test_unchanged_access_is_kept_and_sessions_end(admin: Person, colleague: Person, client: Client) -> None:
    token = TokenFactory(person=colleague)
    create_runner(admin)
    create_connection(admin)
    webhooks.create("https://example.com/hook", ["incident.declared"], by=admin)
    Authenticator.objects.create(user=admin.user, type="webauthn", data={"name": "Key"})
    client.force_login(admin.user)
    backup = Backup()
    # Access that ended and was given back is not revoked.
    role = colleague.roles.get()
    lifecycle.revoke_role(colleague, role, by=admin)
    lifecycle.assign_role(colleague, role, by=SYSTEM)

    assert backup.restore() == Report()
    assert is_accepted(token)
    assert may(reload(colleague), APPROVE)
    assert not Session.objects.exists()


def test_deactivation_is_reapplied_with_its_tokens(admin: Person, colleague: Person) -> None:
    token = TokenFactory(person=colleague)
    backup = Backup()
    lifecycle.deactivate_person(colleague, by=admin)
    origins, revoked_at = list_origins(colleague, events.PERSON_DEACTIVATED), reload(token).revoked_at

    for _ in range(2):
        backup.restore()
        assert not reload(colleague).active
        assert list_origins(colleague, events.PERSON_DEACTIVATED) == origins
        assert list_origins(token, events.TOKEN_REVOKED) == [(admin.pk, admin.name, revoked_at)]


def test_reactivated_user_stays_active_without_old_credentials(admin: Person, colleague: Person) -> None:
    token = TokenFactory(person=colleague)
    SocialAccount.objects.create(user=colleague.user, provider="oidc", uid="zoe")
    backup = Backup()
    lifecycle.deactivate_person(colleague, by=admin)
    lifecycle.reactivate_person(colleague, by=admin)
    backup.restore()
    assert reload(colleague).active
    assert not is_accepted(token)
    assert not SocialAccount.objects.exists()


@pytest.mark.parametrize("is_invited_again", [False, True])
@pytest.mark.parametrize("skips_all", [False, True])
def test_revoked_invitation_stays_revoked(admin: Person, is_invited_again: bool, skips_all: bool) -> None:
    invitee, other = (lifecycle.add_person(admin.organisation, email=f"{name}@example.com", by=admin) for name in "ab")
    backup = Backup()
    lifecycle.deactivate_person(invitee, by=admin)
    if is_invited_again:
        lifecycle.reactivate_person(invitee, by=admin)
    backup.restore(backup.time if skips_all else None)
    assert (reload(invitee).membership, reload(other).membership) == ("closed", "invited")


def test_last_administrator_is_kept_and_named(admin: Person) -> None:
    backup = Backup()
    successor = PersonFactory(organisation=admin.organisation, roles=["admin"], name="Sam Successor")
    lifecycle.revoke_role(admin, admin.roles.get(slug="cto"), by=successor)
    lifecycle.deactivate_person(admin, by=successor)

    for _ in range(2):
        (line,) = backup.restore().to_review
        assert f"deactivate {admin.email}" in line
        assert reload(admin).active
        assert [origin[:2] for origin in list_origins(admin, events.ROLE_REVOKED)] == [(None, "Sam Successor")]


def test_removed_roles_and_permissions_stay_removed(admin: Person, colleague: Person) -> None:
    organisation = admin.organisation
    environment = EnvironmentFactory(service__organisation=organisation)
    role = changes.create_role(organisation, name="Ops", permission_codes=[PROPOSE, OPERATE], by=SYSTEM)
    changes.set_grant(role, environment, permission_codes=[APPROVE], by=SYSTEM)
    changes.set_substitutes(role, [colleague, admin], by=SYSTEM)
    mapping = directory_groups.add_mapping(organisation, group="ops", role=role, by=SYSTEM)
    group = ScimGroup.objects.create(organisation=organisation, name="ops")
    ScimGroupMember.objects.create(organisation=organisation, group=group, person=colleague)
    with leave_unreviewed():
        lifecycle.assign_role(colleague, role, by=SYSTEM)
    unreviewed = {entry.selector for entry in load_changes(organisation.pk)}
    backup = Backup()
    lifecycle.revoke_role(colleague, colleague.roles.get(slug="cto"), by=admin)
    changes.change_role(role, name="Ops", duties="", permission_codes=[PROPOSE], by=admin)
    changes.set_grant(role, environment, permission_codes=[], by=admin)
    changes.set_substitutes(role, [admin], by=admin)
    ScimGroupMember.objects.all().delete()
    directory_groups.remove_mapping(mapping, by=admin)
    origins = list_origins(colleague, events.ROLE_REVOKED)

    for _ in range(2):
        assert backup.restore().to_review == []
        person = reload(colleague)
        assert [bool(may(person, code, environment)) for code in (PROPOSE, OPERATE, APPROVE)] == [True, False, False]
        assert [substitute.person for substitute in role.substitutes.all()] == [admin]
        assert not GroupMapping.objects.exists()
        assert not ScimGroupMember.objects.exists()
        assert list_origins(colleague, events.ROLE_REVOKED) == origins
        assert unreviewed
        assert unreviewed <= {entry.selector for entry in load_changes(organisation.pk)}


def test_newer_password_and_factors_are_kept(admin: Person) -> None:
    user = admin.user
    Authenticator.objects.create(user=user, type="webauthn", data={"name": "Lost key"})
    backup = Backup()
    user.set_password("a newer password")
    user.save()
    sessions.record_account_event(events.PASSWORD_CHANGED, user, ended="Other sessions")
    Authenticator.objects.all().delete()
    Authenticator.objects.create(user=user, type="webauthn", data={"name": "New key"})
    origins = list_origins(admin, events.PASSWORD_CHANGED)

    for _ in range(2):
        report = backup.restore()
        assert (report.reapplied, [admin.email in line for line in report.to_review]) == ([], [True, True])
        assert reload(user).password == user.password
        assert [factor.data["name"] for factor in Authenticator.objects.all()] == ["New key"]
        assert list_origins(admin, events.PASSWORD_CHANGED) == origins


def test_disabled_account_stays_disabled_unless_it_is_the_last_administrator(admin: Person, colleague: Person) -> None:
    backup = Backup()
    User.objects.update(is_active=False)
    assert len(backup.restore().to_review) == 1
    assert list(User.objects.filter(is_active=True)) == [admin.user]


def test_rotated_secrets_are_kept(admin: Person) -> None:
    account = ConnectionFactory(organisation=admin.organisation)
    rotated, deleted = (webhooks.create("https://example.com/", ["incident.declared"], by=admin).endpoint for _ in "ab")
    backup = Backup()
    credentials = connections.replace_credentials(
        account, by=admin, credentials={"token": "newer"}
    ).encrypted_credentials
    ciphertext = webhooks.rotate_secret(rotated, by=admin).endpoint.ciphertext
    webhooks.disable(rotated, by=admin)
    webhooks.delete(deleted, by=admin)

    for _ in range(2):
        assert backup.restore().to_review == []
        assert reload(account).encrypted_credentials == credentials
        assert list(WebhookEndpoint.objects.values_list("ciphertext", "disabled_reason")) == [(ciphertext, "manual")]


def test_secret_under_a_lost_key_is_named_and_not_copied(admin: Person, settings) -> None:
    account = ConnectionFactory(organisation=admin.organisation, name="Hosting")
    backup = Backup()
    original_keys, settings.ENCRYPTION_KEYS = settings.ENCRYPTION_KEYS, ["A" * 43 + "="]
    connections.replace_credentials(account, by=admin, credentials={"token": "newer"})
    settings.ENCRYPTION_KEYS = original_keys
    (line,) = backup.restore().to_review
    assert "Hosting" in line
    assert encryption.get_key_status(reload(account).encrypted_credentials) == encryption.NEWEST_KEY


def test_replaced_runner_machine_loses_access_and_can_be_enrolled_again(admin: Person) -> None:
    runner, token = runners.create_runner(admin.organisation, by=admin, name="web-1", environments=["shop/*"])
    runners.enrol(token, hostname="old", version=VERSION)
    backup = Backup()
    runners.enrol(runners.renew_enrolment_token(runner, by=admin)[1], hostname="new", version=VERSION)
    runners.update_runner(runner, by=admin, environments=["shop/staging"])
    assert backup.restore().to_review == []
    assert (reload(runner).token_hash, reload(runner).environments) == (None, ["shop/staging"])
    runners.enrol(runners.renew_enrolment_token(runner, by=admin)[1], hostname="new", version=VERSION)
    assert reload(runner).token_hash


def test_status_page_stays_unpublished_and_subscriber_erased(admin: Person) -> None:
    page = StatusPage.objects.create(organisation=admin.organisation, open=True)
    subscription = Subscription.objects.create(
        organisation=admin.organisation, email="sub@example.com", requested_at=timezone.now()
    )
    backup = Backup()
    StatusPage.objects.update(open=False)
    record_event(status_events.PAGE_CLOSED, page, by=admin)
    subscriptions.erase(subscription, by=admin)
    report = backup.restore()
    assert not reload(page).open
    assert not Subscription.objects.exists()
    assert subscription.email not in "".join(report.format_lines())


def test_erasure_is_reapplied_last_and_the_audit_log_verifies(admin: Person, colleague: Person) -> None:
    token = TokenFactory(person=admin)
    lifecycle.assign_role(colleague, Role.objects.get(slug="admin"), by=SYSTEM)
    backup = Backup()
    tokens.revoke_token(token, by=reload(colleague))
    erased_at = erasure.erase(colleague, by=admin).erased_at

    for _ in range(2):
        assert backup.restore().to_review == []
        assert reload(colleague).erased_at == erased_at
        assert list_origins(colleague, events.PERSON_ERASED) == [(admin.pk, admin.name, erased_at)]
        assert [event.text for event in Event.objects.all() if "zoe" in f"{event.text} {event.body}".lower()] == []
        assert verify_chain(admin.organisation_id).fault is None


@pytest.mark.parametrize("is_blocked", [False, True])
def test_erased_user_is_not_named_in_the_output(admin: Person, colleague: Person, is_blocked: bool) -> None:
    namesake = PersonFactory(organisation=admin.organisation, email=f"ann.{colleague.email}")
    create_device(colleague)
    ConnectionFactory(organisation=admin.organisation)
    if is_blocked:
        Connection.objects.update(settings={"user": colleague.email})
    backup = Backup()
    Connection.objects.update(settings={})
    erasure.erase(colleague, by=admin)
    lifecycle.deactivate_person(namesake, by=admin)

    report = backup.restore()

    output = "\n".join(report.format_lines())
    assert len(report.to_review) == is_blocked
    assert (str(colleague.pk) in output, namesake.email in output) == (True, True)
    assert "zoe" not in output.replace(namesake.email, "").lower()


@pytest.mark.parametrize("is_environment_chat", [False, True])
def test_replaced_rule_is_kept_only_to_keep_internal_text_out(admin: Person, is_environment_chat: bool) -> None:
    rule, *_ = create_rule(admin)
    if is_environment_chat:
        environment = EnvironmentFactory(service__organisation=admin.organisation)
        EnvironmentConnection.objects.create(
            organisation=admin.organisation, environment=environment, role="chat", connection=rule.connection
        )
    backup = Backup()
    create_rule(admin, "Successor", rule.connection)
    routes.retire_route(rule, by=admin)

    for _ in range(2):
        assert "Successor" in backup.restore().to_review[-1]
        assert is_internal_channel(rule.connection) != is_environment_chat


def test_post_mortem_stays_unshared(admin: Person, colleague: Person) -> None:
    incident = IncidentFactory(environment=EnvironmentFactory(service__organisation=admin.organisation))
    postmortem = Postmortem.objects.create(organisation=admin.organisation, incident=incident)
    record_event(postmortem_events.SHARED, postmortem, by=admin, incident=incident, number=1, sections=["summary"])
    backup = Backup()
    record_event(postmortem_events.UNSHARED, postmortem, by=colleague, incident=incident)
    origins = list_origins(postmortem, postmortem_events.UNSHARED)

    for _ in range(2):
        assert backup.restore().to_review == []
        assert sharing.find_shared_version(incident) is None
        assert list_origins(postmortem, postmortem_events.UNSHARED) == origins


@pytest.mark.parametrize("headers", [None, {}, {"X-Key": "newer"}], ids=["kept", "removed", "replaced"])
def test_changed_secret_headers_are_named(admin: Person, headers: dict | None) -> None:
    url = "https://shop.example.com"
    environment = EnvironmentFactory(service__organisation=admin.organisation, public_url=url)
    save_monitoring(environment, MonitoringChange(headers={"X-Key": "older"}), old_url=url)
    backup = Backup()
    save_monitoring(environment, MonitoringChange(headers=headers), old_url=url)

    for _ in range(2):
        assert [str(environment) in line for line in backup.restore().to_review] == [True] * (headers is not None)


@pytest.mark.parametrize("is_recent", [False, True])
def test_user_whose_colleague_is_deactivated_again_can_lift_the_freeze(admin: Person, is_recent: bool) -> None:
    colleague = PersonFactory(organisation=admin.organisation, roles=["admin", "cto"])
    environment = EnvironmentFactory(service__organisation=admin.organisation)
    enable_break_glass(admin.organisation)
    backup = Backup()
    lifecycle.deactivate_person(colleague, by=admin)
    if not is_recent:
        end_waiting_period()
    backup.load()
    halt_as_copy("a backup")
    reapply_revocations()

    assert works_alone(admin) != is_recent
    if is_recent:
        IncidentFactory(environment=environment, by=admin)
    lift_request = request_lift(Freeze.objects.get(), by=admin, reason="Reviewed")
    if is_recent:
        use_break_glass(lift_request, admin)
    assert not Freeze.objects.active().exists()


def test_change_that_cannot_be_repeated_is_named(admin: Person) -> None:
    record_event(
        events.EMAIL_CHANGED, admin, by=SYSTEM, name=admin.name, before="first@example.com", email="second@example.com"
    )
    backup = Backup()
    record_event(
        events.EMAIL_CHANGED, admin, by=SYSTEM, name=admin.name, before="second@example.com", email="third@example.com"
    )
    for _ in range(2):
        (line,) = backup.restore().to_review
        assert "third@example.com" in line


@pytest.mark.parametrize(
    "damage",
    [
        "accounts_roleholding (id uuid)",
        "django_migrations AS SELECT * FROM django_migrations WHERE app <> 'accounts'",
        "django_migrations AS SELECT * FROM django_migrations UNION SELECT 0, 'accounts', '9999_newer', now()",
    ],
    ids=["unreadable table", "older schema", "newer schema"],
)
def test_other_schema_reapplies_what_is_known_and_lists_the_rest(admin: Person, colleague: Person, damage: str) -> None:
    backup = Backup()
    lifecycle.deactivate_person(colleague, by=admin)
    execute(f"CREATE TEMP TABLE {damage}")  # hides the real table
    report = backup.restore()
    assert report.is_incomplete
    assert not reload(colleague).active
    assert admin.roles.count() == 2


def test_missing_database_revokes_nothing_and_lists_what_to_review(admin: Person) -> None:
    token = TokenFactory(person=admin)
    backup = Backup()
    execute("SET LOCAL search_path = pg_catalog")
    report = backup.restore()
    assert (report.is_incomplete, report.reapplied) == (True, [])
    assert is_accepted(token)


def test_database_older_than_the_backup_takes_no_newer_access_away(admin: Person, colleague: Person) -> None:
    role = RoleFactory(organisation=admin.organisation)
    older_database = Backup()
    lifecycle.assign_role(colleague, role, by=SYSTEM)
    newer_backup = Backup()
    transaction.savepoint_rollback(older_database.savepoint)
    save_sql = journal.build_save_sql(newer_backup.made_at, newer_backup.heads)
    lifecycle.assign_role(colleague, role, by=SYSTEM)  # what the newer backup contains
    execute(save_sql)
    report = reapply_revocations()
    assert (report.is_incomplete, report.reapplied) == (True, [])
    assert role in colleague.roles.all()


@pytest.mark.parametrize("remedy", ["restore", "prepare"])
def test_interrupted_restore_loses_nothing(
    admin: Person, colleague: Person, remedy: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    token = TokenFactory(person=admin)
    backup = Backup()
    tokens.revoke_token(token, by=admin)
    lifecycle.deactivate_person(colleague, by=admin)
    User.objects.filter(people=admin).update(password="newer")
    backup.load()
    assert not is_accepted(token)
    with monkeypatch.context() as patch:
        patch.setattr(lifecycle, "deactivate_person", Mock(side_effect=OperationalError("connection lost")))
        with pytest.raises(OperationalError):
            reapply_revocations()
    assert len(list(check_unfinished_restore())) == 1

    if remedy == "restore":
        assert not backup.restore().is_incomplete
    else:
        output = StringIO()
        prepare.Command(stderr=output).finish_interrupted_restore()
        assert colleague.email in output.getvalue()
    assert not reload(colleague).active
    assert reload(admin.user).password == "newer"
    assert len(list_origins(token, events.TOKEN_REVOKED)) == 1
    assert list(check_unfinished_restore()) == []


@pytest.mark.parametrize("approvers", [[], ["cto"]], ids=["waiver", "requires approvers"])
def test_only_a_waiver_is_retired_again(admin: Person, approvers: list[str]) -> None:
    rule_input = {"name": "Start alone", "severities": ["P1"], "all_of": approvers}
    rule = create_approval_rule(admin.organisation, by=SYSTEM, rule_input=rule_input)
    untouched = create_approval_rule(admin.organisation, by=SYSTEM, rule_input={"name": "P0", "severities": ["P0"]})
    backup = Backup()
    retire_rule(rule, by=SYSTEM)

    for _ in range(2):
        report = backup.restore()
        (line,) = report.to_review if approvers else report.reapplied
        assert (rule.name in line, len(report.reapplied + report.to_review)) == (True, 1)
        assert (reload(rule).active, reload(untouched).active) == (bool(approvers), True)


def test_rule_that_became_a_waiver_only_after_the_backup_is_not_retired(admin: Person) -> None:
    rule_input = {"name": "Releases", "severities": ["P1"]}
    rule = create_approval_rule(admin.organisation, by=SYSTEM, rule_input={**rule_input, "all_of": ["cto"]})
    backup = Backup()
    retire_rule(change_rule(rule, by=SYSTEM, rule_input=rule_input), by=SYSTEM)
    assert len(backup.restore().to_review) == 2
    assert reload(rule).active


def test_lost_freeze_is_named_unless_it_was_lifted_or_came_from_a_restore(admin: Person) -> None:
    backup = Backup()
    _, lifted = (
        start_freeze(admin.organisation, by=admin, stops="deployments", scope="organisation", reason=reason)
        for reason in ("Audit week", "False alarm")
    )
    lift(lifted, by=admin)

    for _ in range(2):
        halt_as_copy("a backup")
        (line,) = backup.restore().to_review
        assert "Audit week" in line


def test_restriction_is_named_only_if_the_backup_has_what_it_restricts(admin: Person) -> None:
    environment = EnvironmentFactory(service__organisation=admin.organisation)
    incident = IncidentFactory(environment=environment)
    backup = Backup()
    newer_environment = EnvironmentFactory(service=environment.service, name="newer")
    for row in (environment, newer_environment):
        record_event(deployment_events.ENVIRONMENT_CHANGED, row, by=admin, environment=str(row.pk))
    for row in (incident, IncidentFactory(environment=environment)):
        record_event(incident_events.RESOLVED, row, by=admin, incident=row)
    _creation, environment_line, incident_line = backup.restore().to_review
    assert (str(environment.pk) in environment_line, incident.reference in incident_line) == (True, True)


@pytest.mark.parametrize("can_self_approve", [False, True])
def test_lost_colleague_is_named_if_that_allows_self_approval(admin: Person, can_self_approve: bool) -> None:
    if can_self_approve:
        enable_break_glass(admin.organisation)
    backup = Backup()
    newcomer = PersonFactory(organisation=admin.organisation, name="Nina Newcomer")
    lifecycle.assign_role(newcomer, admin.roles.get(slug="cto"), by=SYSTEM)
    assert any(newcomer.name in line for line in backup.restore().to_review) == can_self_approve


def rewrite_journal(change: Callable[[dict], object]) -> None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT snapshot FROM restore_journal")
        (document,) = (json.loads(text) for (text,) in cursor.fetchall())
        change(document)
        cursor.execute("UPDATE restore_journal SET snapshot = %s", [json.dumps(document)])


def finish_restore(backup: Backup, remedy: str) -> str:
    if remedy == "restore":
        return "\n".join(backup.restore().format_lines())
    output = StringIO()
    prepare.Command(stderr=output).finish_interrupted_restore()
    return output.getvalue()


@pytest.mark.parametrize("remedy", ["restore", "prepare"])
def test_damaged_journal_entries_do_not_affect_readable_ones(admin: Person, colleague: Person, remedy: str) -> None:
    backup = Backup()
    lifecycle.deactivate_person(colleague, by=admin)
    backup.load()
    execute("""INSERT INTO restore_journal (snapshot) VALUES ('{"tables": {'), ('[]'), ('{"tables": 1}'), ('')""")
    assert REVIEW_CHECKLIST in finish_restore(backup, remedy)
    assert not reload(colleague).active
    assert not journal.is_restore_unfinished()


@pytest.mark.parametrize(
    "damage",
    [
        lambda: rewrite_journal(lambda document: document["tables"]["accounts_user"][0].pop("password")),
        lambda: rewrite_journal(lambda document: document["tables"]["accounts_person"][0].update(id="no ID")),
        lambda: rewrite_journal(lambda document: document["tables"]["timeline_event"][0].update(occurred_at=None)),
        lambda: execute("ALTER TABLE restore_journal DROP COLUMN snapshot"),
    ],
    ids=["missing field", "invalid ID", "missing time", "missing column"],
)
def test_damaged_snapshot_is_not_applied(admin: Person, damage: Callable) -> None:
    token = TokenFactory(person=admin)
    backup = Backup()
    tokens.revoke_token(token, by=admin)
    backup.load()
    damage()
    assert REVIEW_CHECKLIST in finish_restore(backup, "prepare")
    assert reload(admin.user).password == admin.user.password


def test_journal_of_version_0_10_is_reapplied(admin: Person, colleague: Person) -> None:
    def downgrade(document: dict) -> None:
        for key in document.keys() - {"tables", "backup_made_at", "comparable_ids", "problems"}:
            del document[key]
        del document["tables"]["accounts_organisation"], document["tables"]["deployments_freeze"]
        for row in document["tables"]["timeline_event"]:
            del row["seq"], row["incident_id"]

    backup = Backup()
    lifecycle.deactivate_person(colleague, by=admin)
    for remedy in ("prepare", "restore"):
        backup.load()
        rewrite_journal(downgrade)
        execute("DROP TABLE restore_history")
        assert REVIEW_CHECKLIST not in finish_restore(backup, remedy)
        assert not reload(colleague).active
