"""Re-encrypts stored secrets with the newest key, so that older keys can be removed from ENCRYPTION_KEYS.

These are connection credentials, runner signing keys, every `EncryptedRow`, authenticator app secrets and recovery
codes. The encrypted payloads of runner jobs exist only for seconds. Changes are committed in small transactions, so an
interrupted rotation can be resumed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

from allauth.mfa.models import Authenticator
from django.db import transaction
from django.db.models import QuerySet

from apps.accounts.models import Organisation
from apps.providers.connections import credentials
from apps.providers.encryption import LOST_KEY, NEWEST_KEY, OLDER_KEY, get_key_status, looks_encrypted, rotate
from apps.providers.events import CREDENTIALS_REENCRYPTED, RUNNER_KEYS_REENCRYPTED
from apps.providers.models import Connection, EncryptedRow, Runner
from apps.providers.runners import jobs
from apps.timeline.audit_log import SYSTEM, record_event

ENCRYPTED_AUTHENTICATORS = Authenticator.objects.exclude(type=Authenticator.Type.WEBAUTHN)  # passkeys store no secret


@dataclass
class KeyUsage:
    """Counts of encrypted secrets by the key that decrypts them. `lost` names those that no key decrypts."""

    current_count: int = 0
    outdated_count: int = 0
    lost: list[str] = field(default_factory=list)

    def add(self, key_status: str, label: str) -> None:
        """Count one secret."""
        if key_status == LOST_KEY:
            self.lost.append(label)
        elif key_status == OLDER_KEY:
            self.outdated_count += 1
        else:
            self.current_count += 1


def get_key_usage() -> KeyUsage:
    """Decrypt every secret to find which still need an older key. Read-only; raises EncryptionKeysError."""
    usage = KeyUsage()
    for connection in _get_encrypted_connections():
        ciphertext = connection.encrypted_credentials
        context = credentials.get_encryption_context(connection)
        usage.add(get_key_status(ciphertext, context), _describe_connection(connection))
    for runner in _get_enrolled_runners():
        key_status = get_key_status(runner.encrypted_signing_key, jobs.get_encryption_context(runner))
        usage.add(key_status, f"runner “{runner.name}” in {runner.organisation.name}")
    for row in _iter_encrypted_rows():
        key_status = get_key_status(row.ciphertext, row.encryption_context)
        usage.add(key_status, f"{row._meta.verbose_name} “{row}” in {row.organisation.name}")
    for authenticator in ENCRYPTED_AUTHENTICATORS.select_related("user").order_by("pk"):
        key_status = _get_worst_key_status(iter_tokens(authenticator.data))
        usage.add(key_status, _describe_authenticator(authenticator))
    return usage


def reencrypt_all() -> int:
    """Re-encrypt everything that uses an older key and return the count.

    Secrets that no key decrypts are left unchanged; `get_key_usage` lists them.
    """
    count = 0
    for organisation in Organisation.objects.order_by("slug"):
        count += _reencrypt_connections(organisation)
        count += _reencrypt_runners(organisation)
    for row in _iter_encrypted_rows():
        if get_key_status(row.ciphertext) == OLDER_KEY:
            unchanged_row = type(row)._default_manager.filter(pk=row.pk, ciphertext=row.ciphertext)
            count += unchanged_row.update(ciphertext=rotate(row.ciphertext))
    for authenticator_id in ENCRYPTED_AUTHENTICATORS.order_by("pk").values_list("pk", flat=True):
        count += _reencrypt_authenticator(authenticator_id)
    return count


@transaction.atomic
def _reencrypt_connections(organisation: Organisation) -> int:
    """Re-encrypt one organisation's outdated credentials and return the count.

    Does not bump `Connection.version`, so existing approvals stay valid.
    """
    rows = _get_encrypted_connections().filter(organisation=organisation).select_for_update(of=["self"], no_key=True)
    outdated = [row for row in rows if get_key_status(row.encrypted_credentials) == OLDER_KEY]
    for connection in outdated:
        connection.encrypted_credentials = rotate(connection.encrypted_credentials)
        connection.save(update_fields=["encrypted_credentials"])
    if outdated:
        record_event(CREDENTIALS_REENCRYPTED, organisation, by=SYSTEM, count=len(outdated))
    return len(outdated)


@transaction.atomic
def _reencrypt_runners(organisation: Organisation) -> int:
    rows = _get_enrolled_runners().filter(organisation=organisation).select_for_update(of=["self"], no_key=True)
    outdated = [row for row in rows if get_key_status(row.encrypted_signing_key) == OLDER_KEY]
    for runner in outdated:
        runner.encrypted_signing_key = rotate(runner.encrypted_signing_key)
        runner.save(update_fields=["encrypted_signing_key"])
    if outdated:
        record_event(RUNNER_KEYS_REENCRYPTED, organisation, by=SYSTEM, count=len(outdated))
    return len(outdated)


@transaction.atomic
def _reencrypt_authenticator(authenticator_id: int) -> int:
    """Re-encrypt the authenticator if it uses an older key, and return the number re-encrypted: 1 or 0."""
    authenticator = ENCRYPTED_AUTHENTICATORS.select_for_update().filter(pk=authenticator_id).first()
    if authenticator is None or _get_worst_key_status(iter_tokens(authenticator.data)) != OLDER_KEY:
        return 0
    authenticator.data = _rotate_tokens(authenticator.data)
    authenticator.save(update_fields=["data"])
    return 1


def _get_encrypted_connections() -> QuerySet[Connection]:
    return Connection.objects.exclude(encrypted_credentials="").select_related("organisation").order_by("pk")


def _get_enrolled_runners() -> QuerySet[Runner]:
    return Runner.objects.exclude(encrypted_signing_key="").select_related("organisation").order_by("pk")


def _iter_encrypted_rows() -> Iterator[EncryptedRow]:
    for model in EncryptedRow.__subclasses__():
        yield from model._default_manager.select_related("organisation").order_by("pk")


def iter_tokens(value: Any) -> Iterator[str]:
    """Yield every encrypted token in an authenticator's data."""
    if isinstance(value, dict | list):
        children = value.values() if isinstance(value, dict) else value
        for child in children:
            yield from iter_tokens(child)
    elif looks_encrypted(value):
        yield value


def _rotate_tokens(value: Any) -> object:
    if isinstance(value, dict):
        return {name: _rotate_tokens(child) for name, child in value.items()}
    if isinstance(value, list):
        return [_rotate_tokens(child) for child in value]
    return rotate(value) if looks_encrypted(value) else value


def _get_worst_key_status(tokens: Iterable[str]) -> str:
    statuses = {get_key_status(token) for token in tokens}
    if LOST_KEY in statuses:
        return LOST_KEY
    return OLDER_KEY if OLDER_KEY in statuses else NEWEST_KEY


def _describe_connection(connection: Connection) -> str:
    return f"connection “{connection.name}” in {connection.organisation.name}"


def _describe_authenticator(authenticator: Authenticator) -> str:
    return f"{authenticator.get_type_display().lower()} for {authenticator.user}"
