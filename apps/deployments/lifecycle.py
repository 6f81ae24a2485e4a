"""The life of what runs: services, environments, deployments, which of them is live, and what is frozen."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from django.db import IntegrityError, transaction

from apps.accounts.dual_control import Loosening, agreement_needed
from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import APPROVE, APPROVE_RESTORES
from apps.approvals.models import Question
from apps.approvals.requests import lifecycle as questions
from apps.approvals.rules.matching import is_production
from apps.deployments import events, permissions, validation
from apps.deployments.environment_kinds import kind_of
from apps.deployments.freezes.kill_switch import begin_under_freezes, hold
from apps.deployments.freezes.lifecycle import freeze
from apps.deployments.freezes.lifting import ask_to_lift, lift
from apps.deployments.freezes.shared_accounts import hold_what_is_shared
from apps.deployments.models import Deployment, Environment, EnvironmentConnection, Service
from apps.deployments.plans import known_plan
from apps.deployments.production.account_history import remember
from apps.deployments.production.live_release import (
    REGISTRATION,
    goes_live,
    locked,
    names_of,
    put_live,
    went_live,
    why_not_live,
)
from apps.deployments.production.live_sync import host_tells
from apps.deployments.service_description import change_service
from apps.providers.models import Connection
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused

OTHER_KIND = "environment.kind"

__all__ = [
    "ask_to_lift",
    "change_environment",
    "change_service",
    "create_environment",
    "create_service",
    "freeze",
    "lift",
    "mark_good",
    "mark_unfit",
    "register_deployment",
    "went_live",
]


@transaction.atomic
def create_service(
    organisation: Organisation,
    *,
    by: Any,
    slug: str,
    name: str,
    description: str = "",
    rto_minutes: int = 60,
    audience: str = "",
) -> Service:
    """Add something customers use, with its minutes to recover. Raises Forbidden, Unacceptable or Refused."""
    permissions.may_describe(by).or_refuse()
    service = Service(
        organisation=organisation,
        slug=validation.slug(slug, "slug"),
        name=validation.name(name, "name", limit=120),
        description=validation.text(description, "description", limit=2000, required=False),
        rto_minutes=validation.minutes_to_recover(rto_minutes),
        audience=validation.text(audience, "audience", limit=200, required=False),
    )
    _insert(service, f"There is already a service called “{service.slug}”.")
    record(events.SERVICE_CREATED, service, by=by, service=service.name)
    return service


@transaction.atomic
def create_environment(
    service: Service,
    *,
    by: Any,
    name: str,
    kind: str = "production",
    public_url: str = "",
    serving: Mapping[str, Any] | None = None,
    connections: Mapping[str, Connection] | None = None,
) -> Environment:
    """Add a place where the service runs; `connections` maps roles to connections.

    Wider freezes hold from the start, and those of whatever it reaches. Raises Forbidden, Unacceptable or Refused.
    """
    permissions.may_describe(by).or_refuse()
    environment = Environment(
        organisation_id=service.organisation_id,
        service=service,
        name=validation.slug(name, "name"),
        kind=kind_of(kind),
        public_url=validation.public_url(public_url),
        serving=validation.serving(serving),
    )
    roles = [(validation.role_of(role, one), one) for role, one in (connections or {}).items()]
    _insert(environment, f"{service.name} already has an environment called “{environment.name}”.")
    EnvironmentConnection.objects.bulk_create(
        EnvironmentConnection(
            organisation_id=service.organisation_id, environment=environment, role=role, connection=connection
        )
        for role, connection in roles
    )
    begin_under_freezes(environment)
    remember(environment)
    hold_what_is_shared(environment.organisation_id)
    record(events.ENVIRONMENT_CREATED, environment, by=by, environment=environment.name, service=service.name)
    return environment


@transaction.atomic
def change_environment(
    environment: Environment,
    *,
    by: Any,
    kind: str | None = None,
    public_url: str | None = None,
    serving: Mapping[str, Any] | None = None,
    connections: Mapping[str, Connection | None] | None = None,
) -> Environment:
    """Change what is given and leave the rest; a role that maps to None loses its connection.

    One more person has to agree where it becomes something else than production (`controls.waiting_about` tells). A
    plan that was approved keeps the connections it named. Raises Forbidden or Unacceptable.
    """
    asked = _asked_in(environment) if kind is not None else []  # first: those who vote lock questions first
    hold(environment.organisation_id)  # before the environment: a freeze under way holds what is connected now
    environment = locked(environment)
    permissions.may_describe(by).or_refuse()
    changes, before = [], environment.kind
    word = environment.kind if kind is None else kind_of(kind)
    if word != environment.kind and (is_production(word) or not agreement_needed(_becoming(environment, word), by=by)):
        changes.append(_become(environment, word, asked, by))
    if public_url is not None and (url := validation.public_url(public_url)) != environment.public_url:
        environment.public_url = url
        changes.append(f"public address {url or 'none'}")
    if serving is not None and (place := validation.serving(serving)) != environment.serving:
        environment.serving = place
        changes.append("where it tells its version")
    remember(environment)
    became = environment.kind == word and word != before
    if connected := _set_roles(environment, connections or {}):
        changes += connected
        if environment.desired_id and "hosting" in (connections or {}):  # the former host reported that rollout
            environment.desired, environment.stuck_reason, environment.host_says = None, "", {}
            environment.save(update_fields=["desired", "stuck_reason", "host_says"])
    if connected or became:
        remember(environment)
        hold_what_is_shared(environment.organisation_id)
    if changes:
        environment.save(update_fields=["kind", "public_url", "serving"])
        names: dict[str, Any] = {"environment": environment.name, "service": environment.service.name}
        record(events.ENVIRONMENT_CHANGED, environment, by=by, changes=", ".join(changes), **names)
    return environment


@transaction.atomic
def register_deployment(
    environment: Environment,
    *,
    by: Any,
    reference: str,
    version: str,
    commit: str = "",
    deployed_at: datetime | None = None,
    good: bool | None = None,
    preview_reviewed: bool | None = None,
    author: str = "",
    summary: str = "",
    flags: Sequence[str] = (),
    migrations: Sequence[Mapping[str, Any]] = (),
    env_changes: Sequence[Any] = (),
    losses: Sequence[str] = (),
    playbook: str = "",
) -> Deployment:
    """Keep what was released and what it changed.

    Whether it is live the host tells, else the public address: ask the host afterwards (`host_watch.look`). Where
    neither can, it counts as live unless a rollback holds production or something newer is live. A release that was
    replaced may be registered again when it goes live again. Raises Forbidden, Unacceptable, or Refused when it is
    registered already.
    """
    environment = locked(environment)
    permissions.may_register(by, environment).or_refuse()
    since = validation.moment(deployed_at, "deployed_at")
    given = {
        "version": validation.name(version, "version", limit=100),
        "commit": validation.text(commit, "commit", limit=64, required=False),
        "author": validation.text(author, "author", limit=200, required=False),
        "summary": validation.text(summary, "summary", limit=300, required=False),
        "deployed_at": since,
        "good": good,
        "preview_reviewed": preview_reviewed,
        "flags": validation.words(flags, "flags"),
        "migrations": validation.migrations(migrations),
        "env_changes": validation.env_changes(env_changes),
        "losses": [validation.text(loss, "losses", limit=300) for loss in losses],
        "playbook": known_plan(environment, playbook),
    }
    deployment = _registered(environment, validation.name(reference, "reference", limit=200), given)
    host = host_tells(environment)
    live = environment.live_id == deployment.pk
    if not live and not host and goes_live(environment, since):
        put_live(environment, deployment, since=since, by=REGISTRATION)
        live = True
    told = ", where it is live" if live else "" if host else why_not_live(environment)
    record(
        events.REGISTERED,
        deployment,
        by=by,
        live=told,
        **names_of(deployment),
        reference=deployment.reference,
    )
    return deployment


def _registered(environment: Environment, reference: str, given: Mapping[str, Any]) -> Deployment:
    """Return the row of a release: a new one, that which was found at the host, or that which goes live again."""
    known = environment.deployments.filter(reference=reference).first()
    if known is None:
        deployment = Deployment(
            organisation_id=environment.organisation_id, service_id=environment.service_id, environment=environment,
            reference=reference, **given,
        )  # fmt: skip
        deployment.save(force_insert=True)
        return deployment
    again = environment.live_id != known.pk and given["deployed_at"] > known.deployed_at
    if not known.found and not again:
        raise Refused(
            f"The deployment {reference} is registered in {environment} already. Nothing was changed.",
            code="already_there",
        )
    for name, value in given.items() if known.found else ():
        setattr(known, name, value)
    known.found, known.environment = False, environment
    known.save()
    return known


def mark_good(deployment: Deployment, *, by: Person, reason: str) -> Deployment:
    """Say that it worked, so that one may go back to it. Raises Forbidden or Unacceptable."""
    return _judge(deployment, good=True, by=by, reason=reason)


def mark_unfit(deployment: Deployment, *, by: Person, reason: str) -> Deployment:
    """Say that nobody should go back to it. Raises Forbidden or Unacceptable."""
    return _judge(deployment, good=False, by=by, reason=reason)


@transaction.atomic
def _judge(deployment: Deployment, *, good: bool, by: Person, reason: str) -> Deployment:
    deployment = Deployment.objects.select_for_update(of=("self",)).select_related("service").get(pk=deployment.pk)
    permissions.may_register(by, deployment).or_refuse()
    reason = validation.text(reason, "reason", limit=500)
    deployment.good = good
    deployment.taken_back_by = "" if good else deployment.taken_back_by
    deployment.save(update_fields=["good", "taken_back_by"])
    what = events.MARKED_GOOD if good else events.MARKED_UNFIT
    record(what, deployment, by=by, version=deployment.version, service=deployment.service.name, reason=reason)
    return deployment


def change_kind_agreed(by: Any, said: Mapping[str, Any]) -> None:
    """Make an environment what somebody else has agreed to."""
    environment = Environment.objects.get(pk=said["environment"], organisation_id=by.organisation_id)
    asked = _asked_in(environment)
    hold(environment.organisation_id)
    environment = locked(environment)
    permissions.may_describe(by).or_refuse()
    remember(environment)
    changes = _become(environment, kind_of(said["kind"]), asked, by)
    environment.save(update_fields=["kind"])
    hold_what_is_shared(environment.organisation_id)
    names: dict[str, Any] = {"environment": environment.name, "service": environment.service.name}
    record(events.ENVIRONMENT_CHANGED, environment, by=by, changes=changes, **names)


def _becoming(environment: Environment, kind: str) -> Loosening:
    """Return what it is to call an environment something else than production: others may have to agree there."""
    said = {"environment": str(environment.pk), "kind": kind}
    title = f"Make {environment} {kind} instead of {environment.kind}"
    return Loosening(OTHER_KIND, environment, title, said, frozenset({APPROVE, APPROVE_RESTORES}))


def _become(environment: Environment, kind: str, asked: Sequence[Question], by: Any) -> str:
    changed = f"kind {kind} instead of {environment.kind}"
    environment.kind = kind
    for question in asked:
        questions.void(question, by=by, reason=f"{environment} is {kind} now; submit it again")
    return changed


def _asked_in(environment: Environment) -> list[Question]:
    """Lock what is being asked there by the rules: of another kind, others may have to agree."""
    asked = Question.objects.filter(environment_id=environment.pk, state="open", rule__has_key="decided_by")
    return list(asked.select_for_update(of=("self",)).order_by("pk"))


def _set_roles(environment: Environment, connections: Mapping[str, Connection | None]) -> list[str]:
    """Fill, replace and empty roles; returns what changed, in words."""
    before = {one.role: one for one in environment.connections.select_related("connection")}
    changes = []
    for role, connection in connections.items():
        known = before.get(role)
        if connection is None:
            if known:
                known.delete()
                changes.append(f"no {role} connection")
            continue
        validation.role_of(role, connection)
        if known is None or known.connection_id != connection.pk:
            EnvironmentConnection.objects.update_or_create(
                environment=environment,
                role=role,
                defaults={"connection": connection, "organisation_id": environment.organisation_id},
            )
            changes.append(f"{role} connection “{connection.name}”")
    return changes


def _insert(row: Any, taken: str) -> None:
    try:
        with transaction.atomic():
            row.save(force_insert=True)
    except IntegrityError:
        raise Refused(f"{taken} Nothing was changed.", code="already_there") from None
