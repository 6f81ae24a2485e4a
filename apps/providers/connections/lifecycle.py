"""Connection lifecycle: create, check, update, replace credentials and remove.

Credentials are never returned to users.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from datetime import date
from typing import Any, NoReturn
from uuid import UUID

from django.db import IntegrityError, transaction
from django.utils import timezone

from apps.accounts.dual_control import record_change
from apps.accounts.models import Organisation
from apps.accounts.permissions import Actor, Principal
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.providers import events, permissions
from apps.providers.connections import checking, credential_release, destinations, validate
from apps.providers.connections.changes import select_uses, track_change
from apps.providers.connections.config_files import import_config_file
from apps.providers.connections.credentials import (
    build_config,
    get_encryption_context,
    load_offline_config,
    read_credentials,
)
from apps.providers.encryption import EncryptionKeysError, encrypt
from apps.providers.models import Connection, Runner
from apps.providers.runners import allowlist
from apps.timeline.audit_log import record_event
from apps.web.pre_approval_tracking import track_pre_approvals
from rollback_portal.sdk.contract import ConnectionConfig, Provider


@transaction.atomic
def add_connection(
    organisation: Organisation,
    *,
    by: Actor,
    name: str,
    provider: str,
    base_url: str = "",
    settings: Mapping[str, Any] | None = None,
    credentials: Mapping[str, object] | None = None,
    runner: str | UUID | None = None,
    credentials_expire_on: date | None = None,
) -> Connection:
    """Create a connection with encrypted credentials. `runner` is an ID. Does not call the provider.

    Raises ForbiddenError, InvalidInputError (naming the field), or ApplicationError if the name is taken.
    """
    permissions.may_connect(by).raise_if_denied()
    adapter = validate.require_provider(provider)
    selected_runner = validate.clean_runner(adapter, organisation.pk, runner)
    has_runner = selected_runner is not None
    # The credentials may be a pasted config file, which can also supply the URL.
    entered = import_config_file(adapter, ConnectionConfig(base_url, settings or {}, credentials or {}))
    connection = Connection(
        organisation=organisation,
        created_by_id=by.pk,
        provider=adapter.slug,
        name=validate.clean_name(name),
        runner=selected_runner,
        credentials_expire_on=credentials_expire_on,
        base_url=_validate_base_url(adapter, entered.base_url, has_runner=has_runner),
        settings=validate.clean_fields(adapter.settings, entered.settings, "settings", has_runner=has_runner),
    )

    clean_credentials = validate.clean_fields(
        adapter.credentials, entered.credentials, "credentials", has_runner=has_runner
    )
    needs_approval = _validate_identity(adapter, connection, clean_credentials)
    connection.encrypted_credentials = _encrypt_credentials(connection, clean_credentials)
    # Record which server the credentials were entered for, so that they are not sent to another without approval.
    connection.credentials_destination = destinations.get_current(connection, clean_credentials).as_json()
    _save(connection, force_insert=True)

    record_event(
        events.CREATED,
        connection,
        by=by,
        provider=adapter.name,
        name=connection.name,
        base_url=connection.base_url,
        runner=selected_runner.name if selected_runner else "",
    )
    if needs_approval:  # these credentials would send tokens for the portal's own cloud account to a custom server
        credential_release.withhold(connection, clean_credentials, by=by)  # until a second user approves
    return connection


def run_connection_check(connection: Connection, *, by: Actor) -> Connection:
    """Run the provider's read-only connection check and store the findings.

    Not atomic, because it calls the provider. Raises ForbiddenError, or ApplicationError if the credentials were
    replaced in the meantime.
    """
    permissions.may_check(by, connection).raise_if_denied()
    connection = Connection.objects.get(pk=connection.pk)
    findings = checking.run_provider_check(connection)
    checked_connection = checking.save_findings(connection, findings, by=by)
    if checked_connection is None:
        raise ApplicationError("The credentials were replaced during the check. Run the check again.")
    return checked_connection


@transaction.atomic
@track_pre_approvals
def replace_credentials(
    connection: Connection, *, by: Principal, credentials: Mapping[str, object], retained_names: Collection[str] = ()
) -> Connection:
    """Encrypt and store new credentials, and clear the findings of the last check.

    `retained_names` lists existing credentials to keep. Raises ForbiddenError or InvalidInputError (naming the field).
    """
    with track_change(connection):
        return _store_credentials(connection, by, credentials, retained_names)


@transaction.atomic
@track_pre_approvals
def update(
    connection: Connection,
    *,
    by: Actor,
    name: str | None = None,
    base_url: str | None = None,
    settings: Mapping[str, object] | None = None,
    runner: str | UUID | None = None,
    credentials: Mapping[str, object] | None = None,
) -> Connection:
    """Update the given fields. `runner` is an ID, or "" to connect directly.

    Changing the URL, settings or runner invalidates the last connection check and any approved plans.
    Raises ForbiddenError, InvalidInputError or ApplicationError.
    """
    with track_change(connection):
        connection = Connection.objects.select_for_update().get(pk=connection.pk)
        permissions.may_connect(by).raise_if_denied()
        adapter = validate.require_provider(connection.provider)
        # A destination identifies the server that receives the secrets. Passing no credentials omits CA certificates.
        old_destination = destinations.get_current(connection, credentials={})
        # A database trigger stores the approved destination with all settings. Save it again with only relevant ones.
        approved_destination = destinations.get_bound(connection)
        connection.credentials_destination = approved_destination.as_json()

        new_name = connection.name if name is None else validate.clean_name(name)
        runner_changed = _update_runner(adapter, connection, runner, by=by)
        if runner_changed and base_url is None:
            base_url = connection.base_url  # revalidate it, because the allowed URLs depend on the runner
        config_changed = _update_config(adapter, connection, base_url, settings)

        changes = []
        if new_name != connection.name:
            changes.append(f"renamed to “{new_name}”")
            connection.name = new_name
        if config_changed:
            changes.append("changed the URL or settings")
        if runner_changed:
            changes.append(f"set the runner to “{connection.runner}”" if connection.runner else "removed the runner")

        is_retargeted = runner_changed or config_changed
        if is_retargeted and credentials is None:
            _validate_stored_identity(adapter, connection)  # rejects a service account shared between organisations
        if changes:
            _save_change(connection, by, " and ".join(changes), is_retargeted=is_retargeted)
        if credentials is not None:
            connection = _store_credentials(connection, by, credentials, retained_names=())
        elif destinations.get_current(connection, credentials={}) != old_destination:
            credential_release.handle_move(connection, by=by)  # withholds the secrets until a second user approves
    if is_retargeted:
        record_change(connection.organisation_id, by, *select_uses(connection))
    return connection


def _update_runner(adapter: Provider, connection: Connection, runner_id: str | UUID | None, *, by: Actor) -> bool:
    """Set the runner without saving, and return whether it changed. None keeps the runner and "" removes it."""
    old_runner_id = str(connection.runner_id or "")
    if runner_id is None or str(runner_id) == old_runner_id:
        return False
    connection.runner = validate.clean_runner(adapter, connection.organisation_id, runner_id)
    allowlist.authorise_assignments(connection, by=by)
    return True


def _update_config(
    adapter: Provider, connection: Connection, base_url: str | None, settings: Mapping[str, object] | None
) -> bool:
    """Set the URL and settings without saving, and return whether either changed. None keeps the current value."""
    old_url = connection.base_url
    old_settings = connection.settings
    has_runner = connection.runner_id is not None
    if base_url is not None:
        connection.base_url = _validate_base_url(adapter, base_url, has_runner=has_runner)
    if settings is not None:
        connection.settings = validate.clean_fields(adapter.settings, settings, "settings", has_runner=has_runner)
    return connection.base_url != old_url or connection.settings != old_settings


@transaction.atomic
def set_credentials_expiry(connection: Connection, *, by: Actor, expires_on: date | None) -> Connection:
    """Store the date on which the credentials expire, for a provider that does not report it. Raises ForbiddenError."""
    connection = Connection.objects.select_for_update().get(pk=connection.pk)
    permissions.may_connect(by).raise_if_denied()
    if expires_on != connection.credentials_expire_on:
        connection.credentials_expire_on = expires_on
        change = f"set the expiry date to {expires_on.isoformat()}" if expires_on else "removed the expiry date"
        _save_change(connection, by, change, is_retargeted=False)
    return connection


def mark_runner_replaced(runner: Runner, *, by: Actor) -> None:
    """Invalidate the checks and approved plans of a runner's connections after the runner enrols.

    The runner may now be on another machine, so sending secrets to it may also need a new approval.
    """
    for connection in runner.connections.filter(removed_at=None).order_by("pk"):
        with track_change(connection):
            locked_connection = Connection.objects.select_for_update().get(pk=connection.pk)
            _save_change(locked_connection, by, f"enrolled its runner “{runner}”", is_retargeted=True)
            credential_release.handle_enrolment(locked_connection, by=by)
        record_change(connection.organisation_id, by, *select_uses(connection))


@transaction.atomic
def remove(connection: Connection, *, by: Actor) -> None:
    """Soft-delete the connection and erase its credentials. The history of what it sent is kept.

    Raises ForbiddenError, or ApplicationError while an environment uses it.
    """
    with track_change(connection):
        connection = Connection.objects.select_for_update().get(pk=connection.pk)
        permissions.may_connect(by).raise_if_denied()
        usage = connection.uses.select_related("environment__service").order_by("role").first()
        if usage:
            raise ApplicationError(
                f"{usage.environment} uses “{connection.name}” as its {usage.role} connection. Assign a "
                "different connection first. Nothing was changed.",
                code="in_use",
            )
        record_event(events.REMOVED, connection, by=by, name=connection.name)
        credential_release.withdraw_requests(connection, by=by, reason="the connection was removed")
        now = timezone.now()
        # Rename the connection so that its name can be reused, truncating it to leave room for the suffix.
        connection.name = f"{connection.name[:80]} (removed {now:%Y-%m-%d %H:%M:%S})"
        connection.removed_at = now
        connection.encrypted_credentials = ""
        connection.credentials_destination = None
        connection.version += 1
        connection.save()


def _save_change(connection: Connection, by: Actor, changes: str, *, is_retargeted: bool) -> None:
    """Save the connection and record the change. `is_retargeted` means that its URL, settings or runner changed."""
    details: dict[str, Any] = {}
    if is_retargeted:
        _start_new_version(connection)
        details["version"] = connection.version
    _save(connection)
    record_event(events.CHANGED, connection, by=by, name=connection.name, changes=changes, **details)


def _start_new_version(connection: Connection) -> None:
    """Bump the version and clear the results of the last check, without saving."""
    connection.version += 1
    connection.checked_at = None
    connection.check_ok = None
    connection.findings = []


def _import_credentials(
    adapter: Provider, connection: Connection, credentials: Mapping[str, object]
) -> ConnectionConfig:
    """Expand a pasted configuration file into credentials. Raises InvalidInputError if it names another server."""
    entered = import_config_file(adapter, ConnectionConfig(base_url="", settings={}, credentials=credentials))
    if entered.base_url and entered.base_url.rstrip("/") != connection.base_url:
        raise InvalidInputError(
            "The file is for a different server than this connection. Change the connection's URL first, or paste "
            "another file. Nothing was changed.",
            code="different_server",
        )
    return entered


def _store_credentials(
    connection: Connection, by: Actor, credentials: Mapping[str, object], retained_names: Collection[str]
) -> Connection:
    """Store the entered credentials, keeping the existing ones in `retained_names`.

    Secrets are bound to the destination (URL, runner, CA certificate and so on) that they were entered for. Sending
    them anywhere else needs a second user's approval.
    """
    connection = Connection.objects.select_for_update().get(pk=connection.pk)
    permissions.may_connect(by).raise_if_denied()
    adapter = validate.require_provider(connection.provider)
    entered = _import_credentials(adapter, connection, credentials)

    # A pasted config file replaces all credentials, because a retained token would override its client certificate.
    is_from_file = bool(entered.base_url)  # only a file supplies a URL here
    old_credentials = read_credentials(connection) if retained_names and not is_from_file else {}
    merged = {name: old_credentials[name] for name in retained_names if name in old_credentials}
    merged.update(entered.credentials)
    clean_credentials = validate.clean_fields(
        adapter.credentials, merged, "credentials", has_runner=bool(connection.runner_id)
    )
    sends_portal_cloud_tokens = _validate_identity(adapter, connection, clean_credentials)

    secret_names = destinations.list_secret_names(connection, clean_credentials)
    retained_secrets = [name for name in secret_names if name not in entered.credentials]
    old_destination = destinations.get_current(connection, old_credentials)
    new_destination = destinations.get_current(connection, clean_credentials)
    are_all_secrets_new = not retained_secrets
    if are_all_secrets_new:
        connection.credentials_destination = new_destination.as_json()
    else:
        _keep_bound_destination(connection, old_destination.fingerprints)
    # A connection stores one destination. If it has changed, new secrets cannot be mixed with retained ones.
    has_new_secrets = retained_secrets != secret_names
    if has_new_secrets and destinations.list_differences(connection, clean_credentials):
        _reject_retained_secrets(adapter, retained_secrets)

    connection.encrypted_credentials = _encrypt_credentials(connection, clean_credentials)
    if are_all_secrets_new:
        connection.credentials_expire_on = None
    _start_new_version(connection)
    connection.save()
    record_event(events.CREDENTIALS_REPLACED, connection, by=by, name=connection.name, version=connection.version)

    # Request approval for the destination, or withdraw a request that is no longer needed.
    if sends_portal_cloud_tokens:
        credential_release.withhold(connection, clean_credentials, by=by)
    elif are_all_secrets_new:
        credential_release.withdraw_requests(connection, by=by, reason="the credentials were entered again")
    elif new_destination != old_destination:  # for example, a new CA certificate with a retained token
        credential_release.handle_move(connection, by=by)
    return connection


def _keep_bound_destination(connection: Connection, fingerprints: dict[str, str] | None) -> None:
    """Keep the secrets bound to their current server, adding `fingerprints` (CA certificate hashes) if missing."""
    destination = destinations.get_bound(connection)
    if destination.fingerprints is None:  # written by a database trigger, which cannot decrypt the certificates
        destination = replace(destination, fingerprints=fingerprints)
    connection.credentials_destination = destination.as_json()


def _validate_stored_identity(adapter: Provider, connection: Connection) -> None:
    """Raise InvalidInputError if the connection would now use a service account that organisations share."""
    if adapter.signs_in_as_portal(build_config(connection, credentials={})):
        validate.reject_shared_account(adapter, load_offline_config(connection))


def _validate_identity(adapter: Provider, connection: Connection, credentials: Mapping[str, object]) -> bool:
    """Return whether unsaved credentials need a second user's release. Raises if they name a shared account."""
    access = build_config(connection, credentials)
    validate.reject_shared_account(adapter, access)
    return credential_release.exposes_portal_identity(adapter, access, connection.organisation_id, connection.runner_id)


def _reject_retained_secrets(adapter: Provider, names: Sequence[str]) -> NoReturn:
    """Raise for stored secrets that were entered for another server, which must not be combined with new ones."""
    labels = ", ".join(field.label for field in adapter.credentials if field.name in names)
    raise InvalidInputError(
        f"These stored values were entered for another destination: {labels}. Enter them again too, or remove them. "
        "Nothing was changed.",
        code="credentials_withheld",
        field=f"credentials.{names[0]}",
    )


def _validate_base_url(adapter: Provider, base_url: str, *, has_runner: bool) -> str:
    clean_url = validate.clean_base_url(base_url, adapter.address_schemes, has_runner=has_runner)
    accepts_url = bool(adapter.address_schemes)
    is_required = accepts_url and adapter.address_required and not adapter.default_base_url
    if is_required and not clean_url:
        raise InvalidInputError("Enter a URL. This provider has no default.", field="base_url")
    return clean_url


def _encrypt_credentials(connection: Connection, credentials: Mapping[str, object]) -> str:
    try:
        return encrypt(dict(credentials), get_encryption_context(connection))
    except EncryptionKeysError as error:
        raise ApplicationError(f"{error} Nothing was saved.", code="keys_missing")


def _save(connection: Connection, *, force_insert: bool = False) -> None:
    try:
        with transaction.atomic():
            connection.save(force_insert=force_insert)
    except IntegrityError:
        raise ApplicationError(
            f"A connection named “{connection.name}” already exists. Enter a different name.", field="name"
        )
