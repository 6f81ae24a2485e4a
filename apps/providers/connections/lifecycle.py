"""The life of a connection: connected, checked, its credentials replaced. They are never read back."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from django.db import IntegrityError, transaction
from django.utils import timezone

from apps.accounts.models import Organisation, Person
from apps.providers import events, permissions
from apps.providers.connections import validate
from apps.providers.connections.changes import around_a_change
from apps.providers.connections.credentials import KeysMissing, SealBroken, access, context_of, seal
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused, Unacceptable
from rollback_portal.sdk.contract import Access, Finding, Provider, ProviderError


@transaction.atomic
def connect(
    organisation: Organisation,
    *,
    by: Any,
    name: str,
    provider: str,
    base_url: str = "",
    settings: Mapping[str, Any] | None = None,
    credentials: Mapping[str, Any] | None = None,
) -> Connection:
    """Store one account at a provider, its credentials sealed. Does not call the provider: `check` does.

    Raises Forbidden, Unacceptable (naming the field) or Refused when the name is taken.
    """
    permissions.may_connect(by).or_refuse()
    wanted = validate.known_provider(provider)
    connection = Connection(
        organisation=organisation,
        created_by_id=by.pk,
        provider=wanted.slug,
        name=validate.checked_name(name),
        base_url=_address(wanted, base_url),
        settings=validate.checked_fields(wanted.settings, settings or {}, "settings"),
    )
    entered = validate.checked_fields(wanted.credentials, credentials or {}, "credentials")
    validate.refuse_shared_account(wanted, Access(connection.base_url, connection.settings, entered))
    connection.sealed_credentials = _sealed(connection, entered)
    _insert(connection)
    record(
        events.CREATED,
        connection,
        by=by,
        provider=wanted.name,
        name=connection.name,
        base_url=connection.base_url,
    )
    return connection


def check(connection: Connection, *, by: Any) -> Connection:
    """Ask the provider whether we may sign in and act, and keep its findings; changes nothing outside.

    Not one transaction, because the provider is called in the middle. Raises Forbidden, or Refused when the
    credentials were replaced meanwhile.
    """
    permissions.may_check(by, connection).or_refuse()
    connection = Connection.objects.get(pk=connection.pk)
    return _keep_findings(connection, _ask(connection), by)


@transaction.atomic
def replace_credentials(
    connection: Connection, *, by: Person, credentials: Mapping[str, Any], kept: Collection[str] = ()
) -> Connection:
    """Seal new credentials in place of the old ones; the findings of the old ones no longer count.

    `kept` names the old ones that stay. Raises Forbidden or Unacceptable (naming the field).
    """
    with around_a_change(connection):
        return _replaced(connection, by, credentials, kept)


@transaction.atomic
def change(
    connection: Connection,
    *,
    by: Any,
    name: str | None = None,
    base_url: str | None = None,
    settings: Mapping[str, Any] | None = None,
) -> Connection:
    """Change what is given and leave the rest. Raises Forbidden, Unacceptable (naming the field) or Refused.

    Where it leads elsewhere, its findings no longer count, and plans that were approved with it ask again.
    """
    with around_a_change(connection):
        connection = Connection.objects.select_for_update().get(pk=connection.pk)
        permissions.may_connect(by).or_refuse()
        wanted = validate.known_provider(connection.provider)
        before = (connection.base_url, connection.settings)
        renamed = connection.name if name is None else validate.checked_name(name)
        if base_url is not None:
            connection.base_url = _address(wanted, base_url)
        if settings is not None:
            connection.settings = validate.checked_fields(wanted.settings, settings, "settings")
        changes = [f"it is called “{renamed}” now"] if renamed != connection.name else []
        connection.name = renamed
        if before != (connection.base_url, connection.settings):
            if wanted.signs_in_as_portal(Access(connection.base_url, connection.settings, {})):
                validate.refuse_shared_account(wanted, access(connection))
            changes.append("where it leads")
            connection.version += 1
            connection.checked_at, connection.check_ok, connection.findings = None, None, []
        if changes:
            _save(connection)
            record(events.CHANGED, connection, by=by, name=connection.name, changes=" and ".join(changes))
    return connection


@transaction.atomic
def remove(connection: Connection, *, by: Any) -> None:
    """Erase its credentials and take it off every list; what was sent through it stays on record.

    Raises Forbidden, or Refused while an environment uses it.
    """
    with around_a_change(connection):
        connection = Connection.objects.select_for_update().get(pk=connection.pk)
        permissions.may_connect(by).or_refuse()
        if use := connection.uses.select_related("environment__service").order_by("role").first():
            raise Refused(
                f"{use.environment} uses “{connection.name}” for {use.role}. Choose another connection there first. "
                "Nothing was changed.",
                code="in_use",
            )
        record(events.REMOVED, connection, by=by, name=connection.name)
        now = timezone.now()
        connection.name = f"{connection.name[:80]} (removed {now:%Y-%m-%d %H:%M:%S})"
        connection.sealed_credentials, connection.removed_at = "", now
        connection.version += 1
        connection.save()


def _replaced(connection: Connection, by: Person, credentials: Mapping[str, Any], kept: Collection[str]) -> Connection:
    connection = Connection.objects.select_for_update().get(pk=connection.pk)
    permissions.may_connect(by).or_refuse()
    wanted = validate.known_provider(connection.provider)
    old = access(connection).credentials if kept else {}
    given = {**{name: old[name] for name in kept if name in old}, **credentials}
    checked = validate.checked_fields(wanted.credentials, given, "credentials")
    validate.refuse_shared_account(wanted, Access(connection.base_url, connection.settings, checked))
    connection.sealed_credentials = _sealed(connection, checked)
    connection.version += 1
    connection.checked_at, connection.check_ok, connection.findings = None, None, []
    connection.save()
    record(events.CREDENTIALS_REPLACED, connection, by=by, name=connection.name, version=connection.version)
    return connection


def _address(wanted: Provider, base_url: str) -> str:
    checked = validate.checked_base_url(base_url, wanted.address_schemes)
    needed = wanted.address_schemes and wanted.address_required and not wanted.default_base_url
    if needed and not checked:
        raise Unacceptable("This provider has no address of its own: give one.", field="base_url")
    return checked


def _sealed(connection: Connection, credentials: Mapping[str, Any]) -> str:
    try:
        return seal(dict(credentials), context_of(connection))
    except KeysMissing as error:
        raise Refused(f"{error} Nothing was saved.", code="keys_missing")


def _insert(connection: Connection) -> None:
    _save(connection, force_insert=True)


def _save(connection: Connection, *, force_insert: bool = False) -> None:
    try:
        with transaction.atomic():
            connection.save(force_insert=force_insert)
    except IntegrityError:
        raise Refused(f"There is already a connection called “{connection.name}”. Choose another name.", field="name")


def _ask(connection: Connection) -> list[Finding]:
    try:
        return validate.known_provider(connection.provider).check(access(connection))
    except (ProviderError, SealBroken, KeysMissing) as error:
        return [Finding("error", str(error), "connection")]


@transaction.atomic
def _keep_findings(connection: Connection, findings: list[Finding], by: Person) -> Connection:
    with around_a_change(connection):  # the service may have told another name of what it leads to
        return _kept(connection, findings, by)


def _kept(connection: Connection, findings: list[Finding], by: Person) -> Connection:
    fresh = Connection.objects.select_for_update().get(pk=connection.pk)
    if fresh.version != connection.version:
        raise Refused("The credentials were replaced while they were being checked. Check again.")
    fresh.findings = [_as_json(finding) for finding in findings]
    fresh.check_ok = not any(finding.level == "error" for finding in findings)
    fresh.checked_at = timezone.now()
    fresh.save(update_fields=["findings", "check_ok", "checked_at"])
    record(events.CHECKED, fresh, by=by, name=fresh.name, result=_result(findings))
    return fresh


def _as_json(finding: Finding) -> dict[str, Any]:
    said = {"level": finding.level, "message": finding.message, "code": finding.code}
    return {**said, "names": dict(finding.names)} if finding.names else said


def _result(findings: list[Finding]) -> str:
    wrong = [finding.message for finding in findings if finding.level == "error"]
    if wrong:
        return f"it cannot be used ({wrong[0].rstrip('.')})"
    warnings = sum(finding.level == "warning" for finding in findings)
    return "it can be used" + (f", with {warnings} to look at" if warnings else "")
