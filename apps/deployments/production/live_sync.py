"""Keeps which release is live as those tell it who can see it: the host, else the public address.

A registration is only a claim: it counts where neither of them tells (`register_deployment`).
"""

from __future__ import annotations

import logging
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.db import DatabaseError, connection, transaction
from django.db.models import Q
from django.utils import timezone

from apps.deployments import events
from apps.deployments.models import Deployment, Environment, Pin
from apps.deployments.production.host import HostSays, host_of
from apps.deployments.production.live_release import (
    ADDRESS,
    HOST,
    by_run,
    locked,
    names_of,
    open_pin,
    put_live,
    take_back,
    went_live,
)  # fmt: skip
from apps.deployments.versions import SHORT_COMMIT, is_same, spellings
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import is_recent
from apps.timeline.database_errors import log_database_error
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, Live

logger = logging.getLogger(__name__)

STEADY = timedelta(seconds=5)  # an answer of the public address that comes again sooner is no second one
TELLS = timedelta(minutes=2)  # a host that answered within this time tells what is live; nobody else is believed
WRONGLY_AHEAD = timedelta(seconds=30)  # more than the clocks of machines that are looked after differ
Told = tuple[Environment, str, datetime]  # which version an address told, and when
VERSION = re.compile(r"v?\d+(?:\.\d+)+[\w.+-]*", re.ASCII)


@dataclass(frozen=True)
class Cause:
    """Why another release is live: the run that did it, where one did, and the incident that it belongs to.

    `builder` is a run that merged, built or started something lately, which may have led to this release.
    """

    rollback: Any = None
    incident: Any = None
    builder: Any = None


_causes: list[Callable[[Environment, Deployment], Cause]] = []


def offer_cause(ask: Callable[[Environment, Deployment], Cause]) -> None:
    """Register who knows why a release went live. Called from an app's ready()."""
    _causes.append(ask)


@transaction.atomic
def believe_host(environment: Environment, said: HostSays) -> Environment:
    """Keep what the host says is live and whether it holds new releases back. Returns the environment as it is then.

    An answer to a question that was asked before the last change counts for nothing. Where a wrong clock has dated
    that change ahead, the question came after it if `environment`, which was read before asking, has it already.
    """
    row = locked(environment)
    surely_after = _is_dated_ahead(row) and row.live_seen_at == environment.live_seen_at
    if row.live_seen_at and said.asked_at < row.live_seen_at and not surely_after:
        return row
    if not said.problem or not row.host_says:
        usual = said.live.by_hand if said.live and open_pin(row) is None else None
        row.host_says = as_kept(said) | {"by_hand": row.host_says.get("by_hand") if usual is None else usual}
    else:  # the last answer stays, with its age, beside why there is no newer one
        row.host_says = {**row.host_says, "problem": said.problem[:500]}
    row.save(update_fields=["host_says"])
    if said.problem or said.live is None:
        return row
    was_stuck, moving_to = row.stuck_release, said.live.moving_to
    desired = release_of(row, moving_to, said.listed.get(moving_to), said.at) if moving_to else None
    if reference := newest_served(said.live):
        release = release_of(row, reference, said.listed.get(reference), said.at)
        if desired is None and release == row.live:
            row = _record_undone_rollout(row, release, said.host)
        rolled_back = said.pinned is not None
        row = _settle(row, release, HOST, said.host, said.at, rolled_back=rolled_back, desired=desired)
    _save_rollout(row, desired, said.live.stuck_reason, was_stuck)
    _follow_pin(row, bool(said.pinned), said)
    return row


def _save_rollout(
    environment: Environment, desired: Deployment | None, stuck_reason: str, was_stuck: Deployment | None
) -> None:
    """Store the rollout in progress, and add a timeline event when it becomes stuck. The caller holds the row lock."""
    stuck_reason = stuck_reason[:500] if desired else ""
    if (environment.desired, environment.stuck_reason) != (desired, stuck_reason):
        environment.desired, environment.stuck_reason = desired, stuck_reason
        environment.save(update_fields=["desired", "stuck_reason"])
    if desired and stuck_reason and desired != was_stuck:
        incident = _cause_of(environment, desired).incident
        record(events.ROLLOUT_STALLED, desired, by=SYSTEM, incident=incident, reason=stuck_reason, **names_of(desired))


def _record_undone_rollout(environment: Environment, live: Deployment, host: str) -> Environment:
    """Mark the desired release as rolled back, now that the host has dropped it and `live` still serves."""
    desired = environment.desired
    if desired is None or desired == live:
        return environment
    run = _cause_of(environment, desired).rollback
    if run and (run.previous_id, run.target_id) == (desired.pk, live.pk):
        return went_live(environment, live, by=SYSTEM, pinned=run.kind == "rollback", rollback=run)
    if run is None and environment.stuck_upgrade:
        take_back(desired, live, by=f"somebody at {host}")
    return environment


def _cause_of(environment: Environment, deployment: Deployment) -> Cause:
    return next((cause for ask in _causes if (cause := ask(environment, deployment)) != Cause()), Cause())


def _is_dated_ahead(environment: Environment) -> bool:
    return environment.live_seen_at is not None and environment.live_seen_at > timezone.now() + WRONGLY_AHEAD


def says_the_same(environment: Environment, said: HostSays) -> bool:
    """Say whether the host said just this before, and nobody has changed since what is live.

    `environment.open_pins` are the pins that hold it. While one does, every answer is looked at closely.
    """
    known = environment.host_says
    if said.problem or said.live is None or said.pinned or environment.open_pins or environment.live_by != HOST:  # type: ignore[attr-defined]
        return False
    if _is_dated_ahead(environment):
        return False
    by_hand = known.get("by_hand") if said.live.by_hand is None else said.live.by_hand
    return known == as_kept(said) | {"at": known.get("at"), "by_hand": by_hand}


def seen_again(answers: Mapping[Any, HostSays]) -> None:
    """Write down, by environment and all with one statement, when the host last said what is known already.

    What somebody changes just now, or has changed since the host was asked, is left alone.
    """
    if not answers:
        return
    with connection.cursor() as cursor:
        cursor.execute(
            """WITH said AS (SELECT * FROM unnest(%s::uuid[], %s::timestamptz[], %s::timestamptz[], %s::text[])
                               AS said (id, asked_at, at, written)),
                    free AS (SELECT e.id FROM deployments_environment e JOIN said USING (id)
                             WHERE e.live_by = %s AND e.live_seen_at <= said.asked_at
                             FOR NO KEY UPDATE OF e SKIP LOCKED)
               UPDATE deployments_environment e
               SET live_seen_at = said.at, host_says = jsonb_set(e.host_says, '{at}', to_jsonb(said.written))
               FROM said JOIN free USING (id) WHERE e.id = said.id""",
            [
                list(answers),
                [said.asked_at for said in answers.values()],
                [said.at for said in answers.values()],
                [said.at.isoformat() for said in answers.values()],
                HOST,
            ],
        )


def believe_addresses(told: Sequence[Told]) -> None:
    """Keep which versions the public addresses tell; what says nothing new is written down with one statement."""
    same = [(environment, version, at) for environment, version, at in told if _is_known(environment, version)]
    if same:
        _heard_again(same)
    for environment, version, at in told:
        if not _is_known(environment, version):
            try:
                believe_address(environment, version, at)
            except DatabaseError as error:  # usually a lock timeout; the next round retries
                log_database_error(logger, error, f"Saving the version reported by {environment}")


def believe_address(environment: Environment, version: str, at: datetime) -> None:
    """Keep which version the public address tells. It decides what is live only where no host can tell."""
    known = environment.address_says
    if known.get("version") != version or not is_recent(datetime.fromisoformat(known["at"]), at, STEADY):
        _believe_address(environment, version, at)


def _is_known(environment: Environment, version: str) -> bool:
    """Say whether the address told this version before, and nothing follows from its doing so again."""
    live = environment.live
    followed = environment.live_by == ADDRESS and live is not None and is_named(live, version)
    return environment.address_says.get("version") == version and (followed or host_of(environment) is not None)


def _heard_again(told: Sequence[Told]) -> None:
    with connection.cursor() as cursor:
        cursor.execute(
            """WITH told AS (SELECT * FROM unnest(%s::uuid[], %s::text[], %s::timestamptz[], %s::text[])
                               AS told (id, version, at, written)),
                    free AS (SELECT e.id FROM deployments_environment e JOIN told USING (id)
                             WHERE e.address_says->>'version' = told.version FOR NO KEY UPDATE OF e SKIP LOCKED)
               UPDATE deployments_environment e
               SET address_says = jsonb_set(e.address_says, '{at}', to_jsonb(told.written)),
                   live_seen_at = CASE WHEN e.live_by = %s THEN told.at ELSE e.live_seen_at END
               FROM told JOIN free USING (id) WHERE e.id = told.id""",
            [
                [environment.pk for environment, _, _ in told],
                [version for _, version, _ in told],
                [at for _, _, at in told],
                [at.isoformat() for _, _, at in told],
                ADDRESS,
            ],
        )


@transaction.atomic
def _believe_address(environment: Environment, version: str, at: datetime) -> None:
    known = environment.address_says
    row = locked(environment)
    row.address_says = {"version": version, "at": at.isoformat()}
    row.save(update_fields=["address_says"])
    if host_of(row) or not version or known.get("version") != version:  # seen twice, it is no slip of one server
        return
    names = Q(version=version) | Q(reference=version)
    if len(version) >= SHORT_COMMIT:
        names |= Q(commit__startswith=version)
    called = list(row.deployments.filter(names)[:2])
    called = called or list(row.deployments.filter(version__in=spellings(version))[:2])
    if len(called) < 2:
        _settle(row, called[0] if called else release_of(row, version, None, at), ADDRESS, "the public address", at)


def newest_served(live: Live) -> str:
    """Return the reference of what is served: while a new release gets only a part of the visitors, that one."""
    coming = [reference for reference, percent in live.shares.items() if percent > 0 and reference != live.reference]
    return coming[0] if len(coming) == 1 and live.reference else live.reference


def is_named(deployment: Deployment, text: str) -> bool:
    """Say whether a text by which a public address calls its version means this deployment."""
    return (
        text == deployment.reference
        or is_same(text, deployment.version)
        or bool(deployment.commit and len(text) >= SHORT_COMMIT and deployment.commit.startswith(text))
    )


def host_tells(environment: Environment) -> bool:
    """Say whether the host has told lately what is live, so that no registration has to be believed."""
    said = environment.host_says
    if not said.get("live") or said.get("problem") or host_of(environment) is None:
        return False
    return is_recent(datetime.fromisoformat(said["at"]), timezone.now(), TELLS)


def as_kept(said: HostSays) -> dict[str, Any]:
    """Return the answer as the environment's row keeps it."""
    return {
        "host": said.host,
        "at": said.at.isoformat(),
        "live": said.live.reference if said.live else "",
        "source": said.live.source if said.live else "",
        "pinned": said.pinned.reference if said.pinned else "",
        "addresses": dict(said.live.addresses) if said.live else {},
        "shares": dict(said.live.shares) if said.live else {},
        "moving_to": said.live.moving_to if said.live else "",
        "stuck_reason": said.live.stuck_reason if said.live else "",
        "problem": said.problem[:500],
    }


def _settle(
    environment: Environment,
    deployment: Deployment,
    by: str,
    witness: str,
    at: datetime,
    *,
    rolled_back: bool = False,
    desired: Deployment | None = None,
) -> Environment:
    """Write that the witness sees this release live, and return the environment. The caller holds its row.

    `rolled_back`: the host says that this was a rollback. `desired` is the release that the host is rolling out.
    """
    previous = environment.live
    if previous and previous.pk == deployment.pk:
        environment.live_by, environment.live_seen_at = by, at
        environment.save(update_fields=["live_by", "live_seen_at"])
        return environment
    cause = _cause_of(environment, deployment)
    run = cause.rollback
    if run and run.target_id == deployment.pk:
        return went_live(environment, deployment, by=SYSTEM, pinned=run.kind == "rollback", rollback=run)
    builder = cause.builder
    if builder and builder.kind == "rollback" and previous and previous.pk == builder.previous_id:
        take_back(previous, deployment, by=by_run(builder))
    elif run is None and not (desired and desired == previous):  # a release that lost its traffic is not yet undone
        who = f"somebody at {witness}" if by == HOST else "somebody"
        _judge_by_hand(environment, deployment, who, went_back=rolled_back or deployment.served_at is not None)
    put_live(environment, deployment, since=at, by=by)
    told = {"witness": witness, "previous": previous or "unknown", **names_of(deployment)}
    if builder:
        told["rollback"] = builder.reference
    what = events.LIVE_AFTER_RUN if builder else events.SEEN_LIVE
    record(what, deployment, by=SYSTEM, incident=cause.incident, **told)
    return environment


def _judge_by_hand(environment: Environment, deployment: Deployment, who: str, *, went_back: bool) -> None:
    """Keep what somebody means who changes what is live without the portal.

    Who goes back to an older release takes the newer ones back, as a rollback does; who then goes forward to one of
    them gives them all back. A first promotion of something built earlier is no way back.
    """
    previous = environment.live
    if previous and deployment.deployed_at < previous.deployed_at:
        if went_back:
            take_back(previous, deployment, by=who)
    elif mark := deployment.taken_back_by:
        environment.deployments.filter(taken_back_by=mark).update(taken_back_by="")


def release_of(environment: Environment, reference: str, hosted: HostedDeployment | None, at: datetime) -> Deployment:
    """Return the release that a witness names; one that nobody has registered is written down as found."""
    if known := _known(environment, hosted.references if hosted else (reference,)):
        return known
    return Deployment.objects.create(
        organisation_id=environment.organisation_id,
        service_id=environment.service_id,
        environment=environment,
        reference=reference[:200],
        version=_called(reference, hosted)[:100],
        commit=hosted.commit[:64] if hosted else "",
        author=hosted.author[:200] if hosted else "",
        summary=hosted.message.partition("\n")[0][:300] if hosted else "",
        deployed_at=(hosted.created_at if hosted else None) or at,
        found=True,
    )


def _known(environment: Environment, references: Sequence[str]) -> Deployment | None:
    """Return the registered release that one of these references names: the live one of several, else the newest."""
    found = list(environment.deployments.filter(reference__in=references).order_by("-deployed_at", "-pk"))
    return next((one for one in found if one.pk == environment.live_id), found[0] if found else None)


def _called(reference: str, hosted: HostedDeployment | None) -> str:
    """Return what people call a release that nobody has named: its version, the one in its message, else its commit."""
    if hosted and hosted.version:
        return hosted.version
    if hosted and (version := VERSION.match(hosted.message)):
        return version[0]
    return hosted.commit[:SHORT_COMMIT] if hosted and hosted.commit else reference


def _follow_pin(environment: Environment, holds: bool, said: HostSays) -> None:
    """Keep whether the host holds new releases back, also where somebody rolled back or forward at the host."""
    pin, live = open_pin(environment), environment.live
    stands = pin is not None and live is not None and pin.deployment_id == live.pk
    if pin and stands and pin.holds != holds:
        before, pin.holds = pin.holds, holds
        pin.save(update_fields=["holds"])
        if holds or before:
            _tell_of_pin(environment, pin)
    elif pin and not stands and (holds or not (live and live.taken_back_by)):  # somebody went back or forward by hand
        pin.lifted_at = said.at
        pin.save(update_fields=["lifted_at"])
        record(events.UNPINNED, environment, by=SYSTEM, **names_of(pin.deployment))
        pin = None
    if holds and live and pin is None:
        since = (said.pinned.since if said.pinned else None) or said.at
        place = {"organisation_id": environment.organisation_id, "environment": environment}
        _tell_of_pin(environment, Pin.objects.create(**place, deployment=live, holds=True, since=since))


def _tell_of_pin(environment: Environment, pin: Pin) -> None:
    record(events.PINNED if pin.holds else events.UNPINNED, environment, by=SYSTEM, **names_of(pin.deployment))
