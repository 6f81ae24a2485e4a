"""Restoring an older backup first loses none of the revocations that a newer backup needs."""

import pytest
from allauth.mfa.models import Authenticator
from allauth.socialaccount.models import SocialAccount
from django.db import connection

from apps.accounts import events, lifecycle
from apps.accounts.authentication import sessions
from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import OPERATE, PROPOSE
from apps.approvals.rule_lifecycle import create_rule, retire_rule
from apps.people.access import tokens
from apps.people.roles import changes
from apps.people.users import erasure
from apps.providers.connections import lifecycle as connections
from apps.providers.runners import lifecycle as runners
from apps.timeline.audit.verifier import verify_chain
from apps.timeline.audit_log import SYSTEM, get_events_about, record_event
from apps.webhooks import lifecycle as webhooks
from apps.webhooks.models import WebhookEndpoint
from rollback_portal.distribution import VERSION
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.portal.support.backups import (
    Backup,
    NewerBackup,
    admin,
    colleague,
    execute,
    is_accepted,
    reload,
    single_connection,
)
from tests.providers.factories import ConnectionFactory

__all__ = ["admin", "colleague", "single_connection"]
pytestmark = pytest.mark.django_db


def read_history() -> str:
    with connection.cursor() as cursor:
        cursor.execute("SELECT string_agg(snapshot, ' ') FROM restore_history")
        return cursor.fetchone()[0]


def test_revocations_survive_any_order_of_restores(admin: Person, colleague: Person) -> None:
    organisation = admin.organisation
    older = Backup()
    token, kept_token = TokenFactory(person=admin), TokenFactory(person=admin)
    leaver, erased = (PersonFactory(organisation=organisation) for _ in range(2))
    role = changes.create_role(organisation, name="Ops", permission_codes=[PROPOSE, OPERATE], by=SYSTEM)
    lifecycle.assign_role(colleague, role, by=SYSTEM)
    waiver = create_rule(organisation, by=SYSTEM, rule_input={"name": "Start alone", "severities": ["P1"]})
    endpoint = webhooks.create("https://example.com/", ["incident.declared"], by=admin).endpoint
    newer = NewerBackup()
    revoked_at = tokens.revoke_token(token, by=admin).revoked_at
    lifecycle.deactivate_person(leaver, by=admin)
    erasure.erase(erased, by=admin)
    lifecycle.revoke_role(colleague, role, by=admin)
    changes.change_role(role, name="Ops", duties="", permission_codes=[PROPOSE], by=admin)
    retire_rule(waiver, by=SYSTEM)
    webhooks.delete(endpoint, by=admin)

    for backup in (older, older, newer, newer, older, newer):
        report = backup.restore()
        if backup is older:
            continue
        assert len(report.to_review) == 1  # the warning that the history was incomplete
        assert (is_accepted(token), is_accepted(kept_token)) == (False, True)
        event = get_events_about(token).get(kind=events.TOKEN_REVOKED.name)
        assert (event.actor_name, event.occurred_at) == (admin.name, revoked_at)
        assert (reload(leaver).active, bool(reload(erased).erased_at), reload(waiver).active) == (False, True, False)
        assert role not in colleague.roles.all()
        assert Role.objects.get(pk=role.pk).permission_codes == [PROPOSE]
        assert not WebhookEndpoint.objects.exists()
    assert verify_chain(admin.organisation_id).fault is None


def test_secrets_are_not_kept_so_their_replacement_is_named(admin: Person, colleague: Person) -> None:
    older = Backup()
    newcomer = PersonFactory(organisation=admin.organisation, name="Nina Newcomer", email="nina@example.com")
    SocialAccount.objects.create(user=newcomer.user, provider="oidc", uid="nina")
    Authenticator.objects.create(user=newcomer.user, type="webauthn", data={"name": "Nina's key"})
    account = ConnectionFactory(organisation=admin.organisation, name="Hosting")
    endpoint = webhooks.create("https://example.com/", ["incident.declared"], by=admin).endpoint
    runner, enrolment_token = runners.create_runner(admin.organisation, by=admin, name="web-1", environments=["shop/*"])
    runners.enrol(enrolment_token, hostname="old", version=VERSION)
    newer = NewerBackup()
    for person in (newcomer, admin):
        person.user.set_password("a newer password")
        person.user.save()
        sessions.record_account_event(events.PASSWORD_CHANGED, person.user, ended="Other sessions")
    runners.renew_enrolment_token(runner, by=admin)
    erasure.erase(colleague, by=admin)
    secrets = [
        newcomer.user.password,
        connections.replace_credentials(account, by=admin, credentials={"token": "newer"}).encrypted_credentials,
        webhooks.rotate_secret(endpoint, by=admin).endpoint.ciphertext,
        reload(runner).token_hash,
    ]

    older.restore()
    history = read_history()
    assert str(newcomer.pk) in history
    assert [text for text in [*secrets, "Nina", "nina", "Zoe", "zoe", "Ada", admin.email] if text in history] == []

    for _ in range(2):
        lines = newer.restore().to_review
        assert len(lines) == 5  # with the incomplete history
        for name in (newcomer.name, admin.email, "Hosting", f": {endpoint})"):
            assert sum(name in line for line in lines) == 1
        assert reload(admin.user).password == admin.user.password
        assert reload(endpoint).ciphertext == endpoint.ciphertext
        assert reload(runner).token_hash  # a new enrolment token alone does not replace the machine


def test_change_that_the_newer_backup_contains_is_no_longer_named(admin: Person) -> None:
    older = Backup()
    record_event(events.EMAIL_CHANGED, admin, by=SYSTEM, email="second@example.com")
    newer = NewerBackup()
    record_event(events.EMAIL_CHANGED, admin, by=SYSTEM, email="third@example.com")
    assert len(older.restore().to_review) == 2

    for _ in range(2):
        _incomplete_history, line = newer.restore().to_review
        assert "third@example.com" in line


def test_refusal_is_retried_on_the_newer_backup(admin: Person) -> None:
    older = Backup()
    successor = PersonFactory(organisation=admin.organisation, roles=["admin"])
    newer = NewerBackup()
    lifecycle.deactivate_person(admin, by=successor)
    assert len(older.restore().to_review) == 1
    assert [admin.email in line for line in newer.restore().to_review] == [False]
    assert not reload(admin).active


def test_access_that_was_given_back_after_a_restore_is_not_ended_by_its_history(
    admin: Person, colleague: Person
) -> None:
    backup = Backup()
    lifecycle.deactivate_person(colleague, by=admin)
    backup.restore()
    lifecycle.reactivate_person(reload(colleague), by=admin)
    assert backup.restore().reapplied == []
    assert reload(colleague).active


def test_damaged_history_is_reported_and_blocks_nothing(admin: Person, colleague: Person) -> None:
    backup = Backup()
    lifecycle.deactivate_person(colleague, by=admin)
    backup.restore()
    execute("UPDATE restore_history SET snapshot = '{'")
    assert [backup.restore().is_incomplete for _ in range(2)] == [True, False]
    assert not reload(colleague).active
