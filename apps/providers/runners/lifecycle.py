"""Runner lifecycle: create, enrol, update and revoke. Tokens are returned once and stored as hashes."""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Mapping, Sequence
from copy import copy
from datetime import timedelta
from typing import Any, NamedTuple
from uuid import UUID

from django.db import IntegrityError, transaction
from django.db.models.functions import Now

from apps.accounts.models import Organisation, Person
from apps.accounts.permissions import Actor
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.providers import encryption, events, permissions
from apps.providers.connections import lifecycle as connection_lifecycle
from apps.providers.connections import validate
from apps.providers.models import Runner
from apps.providers.runner_environments import clean_patterns, list_environments, resolve_patterns
from apps.providers.runners import allowlist, jobs
from apps.timeline.audit_log import SYSTEM, record_event

ENROLMENT_TOKEN_LIFETIME = timedelta(hours=24)
ENROLMENT_TOKEN_PREFIX, RUNNER_TOKEN_PREFIX = "rpe_", "rpr_"


class Enrolment(NamedTuple):
    """An enrolled runner and its secrets."""

    runner: Runner
    token: str
    signing_key: bytes


class PendingEnrolment(NamedTuple):
    """A runner and its single-use enrolment token."""

    runner: Runner
    token: str


class InvalidTokenError(ApplicationError):
    """A runner's token or an enrolment token is not valid (HTTP 401)."""

    status = 401
    code = "unauthenticated"


@transaction.atomic
def create_runner(organisation: Organisation, *, by: Actor, name: str, environments: Sequence[str]) -> PendingEnrolment:
    """Create a runner, and return it with its single-use enrolment token.

    Raises ForbiddenError, InvalidInputError, or ApplicationError if the name is taken.
    """
    permissions.may_connect(by).raise_if_denied()
    runner = Runner(organisation=organisation, name=_clean_name(name))
    allowlist.set_patterns(runner, clean_patterns(environments), by=by)
    token = _issue_enrolment_token(runner, by)
    record_event(events.RUNNER_CREATED, runner, by=by, name=runner.name, environments=", ".join(runner.environments))
    return PendingEnrolment(runner, token)


@transaction.atomic
def renew_enrolment_token(runner: Runner, *, by: Actor) -> PendingEnrolment:
    """Replace the enrolment token, and return the runner with it. An enrolled machine works until the token is used.

    Raises ForbiddenError, or ApplicationError if the runner is revoked.
    """
    runner = _lock_for_change(runner, by)
    token = _issue_enrolment_token(runner, by)
    record_event(events.RUNNER_TOKEN_ISSUED, runner, by=by, name=runner.name)
    return PendingEnrolment(runner, token)


@transaction.atomic
def enrol(enrolment_token: str, *, hostname: str, version: str) -> Enrolment:
    """Use up an enrolment token, and return the runner, its token and its signing key. Raises InvalidTokenError.

    If the runner was enrolled on another machine, that machine loses access and its secrets are not passed on to the
    new one. Plans that use the runner need a new approval.
    """
    candidates = Runner.objects.filter(enrolment_token_hash=hash_token(enrolment_token), enrolment_expires_at__gt=Now())
    if candidate := candidates.first():
        allowlist.lock_runner(candidate)
    runner = candidates.first()  # read it again under the lock, as another request may have used the token
    if runner is None:
        raise InvalidTokenError("The enrolment token is unknown, used or expired. Issue a new one in the portal.")

    token = RUNNER_TOKEN_PREFIX + secrets.token_urlsafe(32)
    signing_key = secrets.token_bytes(32)
    runner.encrypted_signing_key = encryption.encrypt(signing_key.hex(), jobs.get_encryption_context(runner))
    runner.token_hash = hash_token(token)
    runner.enrolment_token_hash = None
    runner.enrolment_expires_at = None
    runner.hostname = hostname
    runner.version = version
    runner.inventory = {}
    runner.enrolled_at = database_now()
    runner.last_seen_at = None
    runner.save()

    jobs.disconnect(runner, f"The runner “{runner}” was enrolled again.")
    connection_lifecycle.mark_runner_replaced(runner, by=runner.token_issued_by or SYSTEM)
    record_event(events.RUNNER_ENROLLED, runner, by=SYSTEM, name=runner.name, hostname=hostname)
    return Enrolment(runner, token, signing_key)


@transaction.atomic
def update_runner(
    runner: Runner, *, by: Actor, name: str | None = None, environments: Sequence[str] | None = None
) -> Runner:
    """Update the given fields. Raises ForbiddenError, InvalidInputError or ApplicationError.

    Removing environments takes effect at once. Adding some to an enrolled runner needs a second person's approval,
    which `dual_control.list_pending_changes(runner)` reports.
    """
    runner = _lock_for_change(runner, by)
    previous = copy(runner)
    if name is not None:
        runner.name = _clean_name(name)
    if environments is not None:
        allowlist.set_patterns(runner, clean_patterns(environments), by=by)
    _save_changes(runner, previous, by)
    return runner


def apply_approved_environments(by: Person, arguments: Mapping[str, Any]) -> None:
    """Add environments to a runner after a second person has approved them."""
    runner = Runner.objects.get(pk=arguments["runner"], organisation_id=by.organisation_id)
    runner = _lock_for_change(runner, by)
    previous = copy(runner)
    if "environment_ids" in arguments:
        environment_ids = [UUID(text) for text in arguments["environment_ids"]]
    else:  # requests made by older versions store only the added patterns
        matches = resolve_patterns(arguments["added"], list_environments(runner.organisation))
        environment_ids = [environment.id for environment in matches]
    allowlist.widen(runner, arguments["added"], environment_ids)
    _save_changes(runner, previous, by)


@transaction.atomic
def revoke_runner(runner: Runner, *, by: Actor) -> Runner:
    """Permanently end a runner's access. Its queued jobs are withdrawn, and the outcome of running ones is unknown.

    Raises ForbiddenError, or ApplicationError if it is already revoked.
    """
    runner = _lock_for_change(runner, by)
    runner.revoked_at = database_now()
    runner.encrypted_signing_key = ""
    runner.token_hash = None
    runner.enrolment_token_hash = None
    runner.enrolment_expires_at = None
    runner.save()
    jobs.disconnect(runner, f"The runner “{runner}” was revoked.")
    record_event(events.RUNNER_REVOKED, runner, by=by, name=runner.name)
    return runner


def hash_token(token: str) -> str:
    """Return the stored form of a token. Tokens are random, so a fast hash is enough."""
    return hashlib.sha256(token.encode(errors="replace")).hexdigest()


def _lock_for_change(runner: Runner, by: Actor) -> Runner:
    runner = allowlist.lock_runner(runner)
    permissions.may_connect(by).raise_if_denied()
    if runner.revoked_at:
        raise ApplicationError(f"The runner “{runner}” is revoked. Nothing was changed.", code="revoked")
    return runner


def _clean_name(name: str) -> str:
    if not name.strip():
        raise InvalidInputError("Enter a runner name.", field="name")
    return validate.clean_name(name)


def _issue_enrolment_token(runner: Runner, by: Actor) -> str:
    token = ENROLMENT_TOKEN_PREFIX + secrets.token_urlsafe(32)
    runner.enrolment_token_hash = hash_token(token)
    runner.token_issued_by_id = by.pk
    runner.enrolment_expires_at = database_now() + ENROLMENT_TOKEN_LIFETIME
    _save(runner)
    return token


def _save_changes(runner: Runner, previous: Runner, by: Actor) -> None:
    changes = []
    if runner.name != previous.name:
        changes.append(f"renamed from “{previous}”")
    if runner.environments != previous.environments:
        patterns = ", ".join(runner.environments) or "none"
        changes.append(f"environments set to {patterns}")
    _save(runner)
    if changes:
        record_event(events.RUNNER_CHANGED, runner, by=by, name=runner.name, changes=" and ".join(changes))
    allowlist.record_new_environments(runner, previous.environment_ids, by=by)


def _save(runner: Runner) -> None:
    try:
        with transaction.atomic():
            runner.save()
    except IntegrityError:
        raise ApplicationError(
            f"A runner named “{runner}” already exists. Enter a different name.", field="name"
        ) from None
