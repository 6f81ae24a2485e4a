"""A restore lists the later changes first, and can leave them out to undo a takeover or a mistake."""

from collections.abc import Callable
from datetime import UTC, datetime
from io import StringIO
from pathlib import Path
from unittest.mock import Mock

import pytest
from allauth.mfa.models import Authenticator
from django.core.management import CommandError, call_command

from apps.accounts import events, lifecycle
from apps.accounts.authentication import sessions
from apps.accounts.models import Person, User
from apps.accounts.permission_codes import OPERATE, PROPOSE, SEE
from apps.core.clock import database_now
from apps.core.parsing import ParseError
from apps.people.access import tokens
from apps.people.roles import changes
from apps.people.users import erasure
from apps.portal.backup import archive
from apps.portal.backup.revocations.reapply import reapply_revocations
from apps.portal.backup.revocations.skipping import format_time, parse_skip_time
from apps.portal.backup.revocations.snapshot import UNKNOWN_HISTORY_MESSAGE
from apps.portal.management.commands import restore
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.instance.restore import _get_backup_path
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.portal.support.backups import Backup, NewerBackup, admin, colleague, is_accepted, reload, single_connection

__all__ = ["admin", "colleague", "single_connection"]
BACKUP_TIME, NOW = datetime(2026, 10, 24, 2, 17, 0, 500, UTC), datetime(2026, 10, 26, 12, tzinfo=UTC)


def change_password(person: Person, password: str) -> None:
    User.objects.filter(pk=person.user_id).update(password=password)
    sessions.record_account_event(events.PASSWORD_CHANGED, person.user, ended="Other sessions")


def take_over(admin: Person, colleague: Person) -> datetime:
    started_at = database_now()
    change_password(admin, "intruder")
    Authenticator.objects.create(user=admin.user, type="webauthn", data={"name": "Intruder's key"})
    sessions.record_account_event(events.FACTOR_ADDED, admin.user, factor="a passkey")
    erasure.erase(colleague, by=admin)
    return started_at


def is_takeover_undone(admin: Person, colleague: Person) -> bool:
    has_own_password = reload(admin.user).password == admin.user.password
    has_colleague = reload(colleague).active and colleague.roles.exists()
    return has_own_password and has_colleague and not Authenticator.objects.exists()


@pytest.mark.django_db
@pytest.mark.parametrize("is_restored_by_default_first", [False, True])
def test_only_the_changes_before_the_time_are_reapplied(
    admin: Person, colleague: Person, is_restored_by_default_first: bool
) -> None:
    leaked, needed, own = TokenFactory(person=colleague), TokenFactory(person=colleague), TokenFactory(person=admin)
    role = changes.create_role(admin.organisation, name="Ops", permission_codes=[SEE, PROPOSE, OPERATE], by=SYSTEM)
    lifecycle.assign_role(colleague, role, by=SYSTEM)
    backup = Backup()
    tokens.revoke_token(leaked, by=admin)
    lifecycle.revoke_role(colleague, role, by=admin)
    changes.change_role(role, name="Ops", duties="", permission_codes=[SEE, PROPOSE], by=admin)
    if is_restored_by_default_first:
        backup.restore()
    started_at = take_over(admin, colleague)
    tokens.revoke_token(own, by=admin)
    changes.change_role(reload(role), name="Ops", duties="", permission_codes=[SEE], by=admin)

    report = backup.restore(started_at)

    assert is_takeover_undone(admin, colleague)
    assert [is_accepted(token) for token in (leaked, needed, own)] == [False, False, False]
    assert role not in colleague.roles.all()
    assert set(reload(role).permission_codes) == {SEE, PROPOSE}
    assert sum(admin.email in line for line in report.to_review) == 2  # the older password and factors work again
    assert Event.objects.get(kind=events.RESTORE_CHANGES_SKIPPED.name).details == {"since": format_time(started_at)}
    assert Event.objects.filter(kind=events.REVOCATION_SKIPPED.name).count() == len(report.skipped) > 0


@pytest.mark.django_db
@pytest.mark.parametrize("end_access", [lifecycle.deactivate_person, erasure.erase])
def test_user_returns_for_review_without_their_tokens(admin: Person, colleague: Person, end_access: Callable) -> None:
    token, unrelated = TokenFactory(person=colleague), TokenFactory(person=admin)
    backup = Backup()
    end_access(colleague, by=admin)
    for _ in range(2):
        report = backup.restore(backup.time)
        assert (reload(colleague).active, is_accepted(token), is_accepted(unrelated)) == (True, False, True)
        assert any(colleague.email in line for line in report.to_review)
        assert any(token.prefix in line for line in report.to_review)


@pytest.mark.django_db
def test_running_portal_rejects_a_token_that_was_revoked_in_the_skipped_period(admin: Person) -> None:
    token = TokenFactory(person=admin)
    backup = Backup()
    tokens.revoke_token(token, by=admin)
    backup.load(backup.time)
    assert not is_accepted(token)


@pytest.mark.django_db
def test_takeover_can_be_undone_after_a_default_restore_kept_it(admin: Person, colleague: Person) -> None:
    backup = Backup()
    started_at = take_over(admin, colleague)
    kept_lines = backup.restore().to_review
    assert (len(kept_lines), reload(admin.user).password) == (2, "intruder")
    assert set(backup.restore(started_at).to_review).isdisjoint(kept_lines)
    assert is_takeover_undone(admin, colleague)


@pytest.mark.django_db
@pytest.mark.parametrize("skips_all", [False, True])
def test_change_of_unknown_time_is_left_out_and_named(admin: Person, colleague: Person, skips_all: bool) -> None:
    backup = Backup()
    User.objects.filter(people=colleague).update(is_active=False)
    report = backup.restore(backup.time if skips_all else database_now())
    (line,) = report.to_review
    assert len(report.skipped) == skips_all
    assert colleague.email in line
    assert reload(colleague.user).is_active


@pytest.mark.django_db
def test_revocation_that_a_skipped_change_took_back_is_named(admin: Person, colleague: Person) -> None:
    TokenFactory(person=colleague)
    backup = Backup()
    lifecycle.deactivate_person(colleague, by=admin)
    deactivation = Event.objects.get(kind=events.PERSON_DEACTIVATED.name)
    started_at = database_now()
    lifecycle.reactivate_person(colleague, by=admin)
    (line,) = backup.restore(started_at).to_review
    assert deactivation.text in line


@pytest.mark.django_db
def test_skipped_password_is_not_kept_through_another_organisation(admin: Person) -> None:
    other_admin = PersonFactory(roles=["admin"])
    membership = PersonFactory(organisation=other_admin.organisation, user=admin.user, email=admin.email)
    backup = Backup()
    change_password(admin, "their own")
    lifecycle.deactivate_person(membership, by=other_admin)
    started_at = database_now()
    change_password(admin, "intruder")
    backup.restore(started_at)
    assert reload(admin.user).password == admin.user.password


@pytest.mark.django_db
@pytest.mark.parametrize("sequel", ["prepare", "repeat", "same backup", "newer backup"])
def test_skipped_changes_stay_out_of_a_later_default_restore(admin: Person, colleague: Person, sequel: str) -> None:
    older = Backup()
    token = TokenFactory(person=admin)
    newer = NewerBackup()
    started_at = take_over(admin, colleague)
    tokens.revoke_token(token, by=admin)
    if sequel == "newer backup":
        older.restore()  # its history has the takeover, too
    older.load(started_at)
    if sequel != "repeat":
        report = reapply_revocations()
    if sequel != "prepare":
        report = (newer if sequel == "newer backup" else older).restore()
    assert is_takeover_undone(admin, colleague)
    assert format_time(started_at) in "\n".join(report.format_lines())
    assert not is_accepted(token)


@pytest.mark.django_db
def test_older_password_is_named_for_a_user_whom_the_wrong_backup_lacked(admin: Person) -> None:
    older = Backup()
    newcomer = PersonFactory(organisation=admin.organisation, name="Nina Newcomer")
    newer = NewerBackup()
    started_at = database_now()
    change_password(newcomer, "intruder")
    older.restore(started_at)
    assert sum(UNKNOWN_HISTORY_MESSAGE in line for line in newer.preview()) == 1
    assert sum(newcomer.name in line for line in newer.restore().to_review) == 1


@pytest.mark.django_db
def test_backup_that_contains_skipped_changes_gets_a_warning(admin: Person, colleague: Person) -> None:
    older = Backup()
    started_at = take_over(admin, colleague)
    newer = NewerBackup()
    older.restore(started_at)
    warning = newer.preview()[-1].removeprefix("Warning: ")
    assert (format_time(started_at) in warning, format_time(newer.time) in warning) == (True, True)
    assert f"{admin.organisation.slug}: {warning}" in newer.restore().to_review


@pytest.mark.django_db
def test_preview_lists_each_later_revocation_with_its_time_and_fate(admin: Person, colleague: Person) -> None:
    earlier, later = TokenFactory(person=admin), TokenFactory(person=admin, name="ci\n\x1b[2K")
    tokens.revoke_token(earlier, by=admin)
    backup = Backup()
    lifecycle.deactivate_person(colleague, by=admin)
    started_at = database_now()
    tokens.revoke_token(later, by=admin)
    change_password(admin, "intruder")
    revocations = Event.objects.filter(occurred_at__gt=backup.time).order_by("occurred_at")

    lines = [line for line in backup.preview(started_at) if line.startswith(" ")]

    assert [line.split()[0] for line in lines] == ["reapply", "reapply", "skip"]
    assert all(format_time(event.occurred_at) in line for event, line in zip(revocations, lines, strict=True))
    assert all(line.isprintable() for line in lines)


@pytest.mark.django_db
@pytest.mark.parametrize("answer", ["no\n", ""], ids=["declined", "no input"])
def test_command_lists_the_changes_and_stops_without_a_confirmation(
    admin: Person, colleague: Person, answer: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup = Backup()
    lifecycle.deactivate_person(colleague, by=admin)
    monkeypatch.setattr(restore, "warm_up", Mock())
    monkeypatch.setattr(archive, "check_restore_keys", Mock(return_value=Mock(unreadable=[])))
    monkeypatch.setattr(archive, "read_position", Mock(return_value=(backup.time, backup.heads)))
    monkeypatch.setattr("sys.stdin", StringIO(answer))
    output = StringIO()
    with pytest.raises(CommandError, match="--yes"):
        call_command("restore", "portal.tar", "--skip-later-changes", stdout=output)
    assert [line.split()[0] for line in output.getvalue().splitlines() if colleague.name in line] == ["skip"]


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("2026-10-26 09:30:05 UTC", "2026-10-26 09:30:05 UTC"),
        ("2026-10-26T09:30:05.123456Z", "2026-10-26 09:30:05 UTC"),
        ("26 Oct 2026, 10:30 am Europe/Berlin", "2026-10-26 09:30:00 UTC"),
        ("9:30 UTC", "2026-10-26 09:30:00 UTC"),
        ("14:00 UTC", "2026-10-25 14:00:00 UTC"),
        ("0:30 +13:00", "2026-10-26 11:30:00 UTC"),
        ("2h ago", "2026-10-26 10:00:00 UTC"),
        ("an hour ago", "2026-10-26 11:00:00 UTC"),
        ("2026-10-24 02:17:00 UTC", "2026-10-24 02:17:00 UTC"),
    ],
)
def test_time_is_accepted_as_people_write_it(text: str, expected: str) -> None:
    assert format_time(parse_skip_time(text, BACKUP_TIME, NOW)) == expected


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("2026-10-26 09:30", "no time zone"),
        ("2026-10-26", "no time zone"),
        ("09:30", "no time zone"),
        ("03/04/2026 09:30 UTC", "could mean"),
        ("2026-10-26 09:30 IST", "is ambiguous"),
        ("2026-10-25 02:30 Europe/Berlin", "daylight saving"),
        ("5 ago", "no unit"),
        ("999999999 weeks ago", "out of range"),
        ("2026-10-26 12:01 UTC", "in the future"),
        ("2026-10-24 02:16 UTC", "before the backup"),
        ("", "not a valid date"),
    ],
)
def test_unusable_time_is_refused_with_its_cause(text: str, cause: str) -> None:
    with pytest.raises(ParseError, match=cause):
        parse_skip_time(text, BACKUP_TIME, NOW)


@pytest.mark.parametrize(
    "options", [["--skip-changes-since", "2h ago"], ["--skip-changes-since=2h ago"], ["--skip-later-changes"]]
)
def test_launcher_does_not_take_the_time_for_the_file(options: list[str]) -> None:
    assert _get_backup_path(["restore", *options, "/backups/portal.tar"]) == Path("/backups/portal.tar")
