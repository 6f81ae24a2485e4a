"""Where one can go back to: the known-good targets of an environment, and which one a text names."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from django.db.models import Q
from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.deployments.production.host import HostSays, ask_host
from apps.deployments.targets.fitness import Asked, Judged, judge
from apps.deployments.targets.suspects import Suspect, suspected_rollout, suspects
from apps.deployments.versions import spellings
from apps.timeline.clock import is_recent
from apps.timeline.exceptions import Unacceptable

__all__ = ["Suspect", "Target", "known_good", "resolve_target", "suspects"]

SHOWN = 20
GOOD_TOO = 5  # from before the issue, however many releases came since
FRESH = timedelta(hours=1)  # a check older than this is told as "not checked lately"


@dataclass(frozen=True)
class Target:
    """A deployment that one might go back to: four tests, its age, and whether the host still has it."""

    deployment: Deployment
    tests: tuple[Judged, ...]
    age: timedelta
    is_live: bool
    usable: bool | None
    usable_reason: str
    checked_at: datetime | None
    page: str = ""  # the provider's own page about it
    is_stuck: bool = False
    undoes_rollout: bool = False  # it still serves, and a rollback to it undoes a stuck upgrade

    @property
    def known_good(self) -> bool:
        """Marked as good, nothing speaks against it, and a rollback to it would change something."""
        results = {test.name: test.result for test in self.tests}
        is_current = self.is_stuck or (self.is_live and not self.undoes_rollout)
        spoken_against = is_current or self.usable is False or False in results.values()
        return results["successful"] is True and not spoken_against

    @property
    def because(self) -> str:
        """The first reason why it is not known to be good, or an empty text."""
        if self.is_stuck:
            return "Its rollout is stuck."
        if self.is_live and not self.undoes_rollout:
            return "It is what runs now."
        if self.usable is False:
            return self.usable_reason
        failed = next((test.why for test in self.tests if test.result is False), "")
        return failed or ("" if self.known_good else "Nobody has marked it as good.")

    @property
    def state(self) -> str:
        """The state of a target mark: usable, unusable, unchecked or unknown."""
        return state_of(self.usable, self.checked_at)


def known_good(environment: Environment, before: datetime | None = None, *, ask: bool = True) -> list[Target]:
    """Return the latest deployments, newest first, with the four tests; `target.known_good` is the verdict.

    `before` is when the issue began: the last good ones from before it are always there. With `ask` the hosting
    provider is asked as well (at most 2.5 s, remembered for 5 s); the stored answers stand in where it does not answer.
    """
    host = ask_host(environment) if ask else None
    newest = environment.deployments.order_by("-deployed_at", "-pk")
    wanted = Q(pk__in=newest.values("pk")[:SHOWN])
    if before is not None:
        wanted |= Q(pk__in=newest.filter(good=True, taken_back_by="", deployed_at__lt=before).values("pk")[:GOOD_TOO])
    return [_target(row, environment, Asked(before, host)) for row in newest.filter(wanted)]


def resolve_target(
    environment: Environment,
    text: str | None,
    before: datetime | None = None,
    *,
    ask: bool = True,
    kind: str = "rollback",
) -> Deployment:
    """Return the deployment that `text` (an id, the provider's reference or a version) names here.

    Without a text: the newest known-good one from before the issue that is not live, or the live one while an upgrade
    is stuck; inside a transaction give `ask=False`, so that the host is not called. Raises Unacceptable when the text
    is ambiguous or names nothing here, or when there is nothing known to be good; going forward (`kind`) there is
    never a default.
    """
    if text and text.strip():
        return _named(environment, text.strip())
    if kind == "forward":
        raise Unacceptable("Name the release that goes live: a roll-forward has no default.", field="target")
    for target in known_good(environment, before, ask=ask):
        if target.known_good:
            return target.deployment
    raise Unacceptable(
        f"{why_none(environment)} Name the target, or mark one as good.", code="no_known_good_target", field="target"
    )


def why_none(environment: Environment) -> str:
    """Say that there is no default target, and which release is none because a rollback took it back. One query."""
    gone = environment.deployments.filter(good=True).exclude(taken_back_by="").order_by("-deployed_at", "-pk").first()
    because = f" {why_taken_back(gone)}" if gone else ""
    return f"No earlier deployment is known to be good.{because}"


def why_taken_back(deployment: Deployment) -> str:
    """Return the sentence that says which rollback took the deployment back, or an empty text."""
    by = deployment.taken_back_by
    return f"{deployment.version} was rolled back by {by}." if by else ""


def state_of(usable: bool | None, checked_at: datetime | None) -> str:
    """Return the state of a target mark for what the last look at the host found."""
    if checked_at is None:
        return "unknown"
    if usable is False:
        return "unusable"
    return "usable" if usable and is_recent(checked_at, timezone.now(), FRESH) else "unchecked"


def look_up(deployment: Deployment, host: HostSays | None) -> tuple[bool | None, str]:
    """Return whether the host can still serve the deployment, and a sentence why. None: it cannot tell."""
    if host is None:
        return None, "No hosting connection can tell whether it is still there."
    if host.problem:
        return None, host.problem
    hosted = host.listed.get(deployment.reference)
    if hosted:
        kept = f", which deletes it on {hosted.expires_at:%-d %b %Y}" if hosted.expires_at else ""
        return (True, f"Ready at {host.host}{kept}.") if hosted.ready else (False, f"{host.host} says it is not ready.")
    if host.knows_all_since(deployment.deployed_at):
        return False, f"{host.host} no longer lists it among its ready deployments."
    return None, f"It is older than what {host.host} lists."


def _target(deployment: Deployment, environment: Environment, asked: Asked) -> Target:
    usable, reason, checked_at = deployment.usable, deployment.usable_reason, deployment.checked_at
    if asked.host and not asked.host.problem:
        (usable, reason), checked_at = look_up(deployment, asked.host), asked.host.at
    hosted = asked.host.listed.get(deployment.reference) if asked.host else None
    is_live = deployment.pk == environment.live_id
    return Target(
        deployment=deployment,
        tests=judge(deployment, asked),
        age=timezone.now() - deployment.deployed_at,
        is_live=is_live,
        usable=usable,
        usable_reason=reason,
        checked_at=checked_at,
        page=hosted.page if hosted else "",
        is_stuck=deployment == environment.stuck_release,
        undoes_rollout=is_live and suspected_rollout(environment, asked.before) is not None,
    )


def _named(environment: Environment, text: str) -> Deployment:
    rows = Deployment.objects.filter(environment=environment)
    if not text.isprintable():
        raise _unknown()
    if found := rows.filter(pk__in=_uuids(text)).first():
        return found
    called = list(rows.filter(Q(reference=text) | Q(version=text))[:2])
    called = called or list(rows.filter(version__in=spellings(text))[:2])
    if len(called) > 1:
        raise Unacceptable(
            f"More than one deployment here is called {text}. Give its id.", code="ambiguous", field="target"
        )
    if not called:
        raise _unknown()
    return called[0]


def _unknown() -> Unacceptable:
    return Unacceptable("target: there is no such thing here.", code="unknown_reference", field="target")


def _uuids(text: str) -> list[UUID]:
    try:
        return [UUID(text)]
    except ValueError:
        return []
