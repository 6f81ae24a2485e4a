"""A team's releases, in a random order that depends only on the seed. No one ever marks a release manually."""

from __future__ import annotations

import hashlib
import random
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import timedelta
from enum import Enum
from typing import TypeVar

from tests.release_model.clock import Clock
from tests.release_model.hosts.base import Host
from tests.release_model.journal import Build, Cause, HostDeployment, Journal, Registration
from tests.release_model.oracle import Oracle
from tests.release_model.portal import TICK, VERIFICATION_WINDOW, Portal

Item = TypeVar("Item")


class ReferenceStyle(Enum):
    """What a pipeline sends as the reference."""

    UNREGISTERED = "unregistered"
    HOST = "the host's reference"
    VERSION = "the version"
    OMITTED = "no reference"


class Timing(Enum):
    """When a pipeline registers."""

    BEFORE_HOST = "before the host has it"
    BEFORE_POLL = "before the poll"
    AFTER_POLL = "after the poll"
    AFTER_WEBHOOK = "after a webhook"


def shuffle_forever(rng: random.Random, items: Sequence[Item]) -> Iterator[Item]:
    """Yield every item once before any is repeated, so that a short history is varied too."""
    while True:
        yield from rng.sample(items, len(items))


def compute_hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


class Team:
    """Acts on the host and the portal, keeps the journal, and has the oracle check the portal after each event."""

    def __init__(self, host: Host, clock: Clock, seed: int) -> None:
        self.host, self.clock = host, clock
        self.rng = random.Random(f"{type(host).__name__} {seed}")
        self.spelling_rng = random.Random(f"spellings {type(host).__name__} {seed}")  # leaves the history as it is
        self.names_releases_by_commit = self.spelling_rng.random() < 0.5
        self.journal = Journal(has_digests=host.shows_digest)
        self.history: list[str] = []
        self.started_at = clock.now()
        self.build_count = 0
        self.is_held = False  # the host stages new deployments
        self.styles = shuffle_forever(self.rng, list(ReferenceStyle))
        self.timings = shuffle_forever(self.rng, list(Timing))
        self.recoveries = shuffle_forever(
            self.rng, [self.roll_back_in_portal, self.roll_back_externally, self.fail_to_roll_back, self.release_fix]
        )
        self.steps = shuffle_forever(
            self.rng,
            [
                self.release_unobserved,
                self.release_twice,
                self.release_broken,
                self.release_broken_twice,
                self.withdraw_healthy_release,
                self.rebuild,
                self.register_late,
                self.register_stray,
            ],
        )

    def play(self, step_count: int) -> None:
        self.set_up()
        for _ in range(step_count):
            self.portal.skip(timedelta(days=self.rng.randint(7, 35), minutes=self.rng.randrange(1440)))
            next(self.steps)()
            if self.rng.random() < 0.4:
                self.restart()
        self.log("The history ends")
        self.oracle.check()
        for deployment in self.journal.deployments:
            self.oracle.check_gate(deployment)

    def log(self, event: str) -> None:
        self.history.append(f"day {(self.clock.now() - self.started_at).days:3}: {event}")

    def set_up(self) -> None:
        build = self._create_build()
        self.log(f"Install the portal while {build} is live")
        self.host.deploy(build)
        self.journal.record_switch(HostDeployment(build, self.host.get_reference(build)), Cause.DEPLOYMENT)
        self.clock.advance(timedelta(days=1))
        self.portal = Portal(self.host, self.clock)
        self.oracle = Oracle(self.journal, self.portal)
        self.portal.poll()
        self.oracle.check()
        self._serve_window()

    def release(self) -> None:
        self._deploy(self._create_build())
        self._serve_window()

    def release_unobserved(self) -> None:
        """Release while the worker is down for the whole window. Later, release a broken build on top."""
        self._deploy(self._create_build())
        self.log("The worker is down for an hour")
        self.portal.skip(timedelta(hours=1))
        self.journal.live.has_served_full_window = True
        self.oracle.check()
        self.release_broken()

    def register_late(self) -> None:
        """Register a deployment hours later, when another has replaced it."""
        deployment = HostDeployment(self._create_build(), reference="")
        self._put_live(deployment)
        self._poll_and_check()
        self.release()
        self.portal.skip(timedelta(hours=3))
        build = deployment.build
        digest = build.digest if self.host.shows_digest else ""
        self._register(deployment, Registration(build.version, commit=build.commit, image_digest=digest), "late")

    def release_twice(self) -> None:
        """Replace a healthy release before its window ends."""
        self._deploy(self._create_build())
        self.release()

    def release_broken(self) -> None:
        self._deploy(self._create_build(is_broken=True))
        self._recover()

    def release_broken_twice(self) -> None:
        """Follow a broken release with a fix that is broken too."""
        self._deploy(self._create_build(is_broken=True))
        self.release_broken()

    def withdraw_healthy_release(self) -> None:
        """Roll back a verified release, for a fault that no check shows. The team may then change its mind."""
        self.release()
        withdrawn = self.journal.live
        self.portal.skip(timedelta(hours=5))
        has_incident = self.rng.random() < 0.5
        if has_incident:
            self.roll_back_in_portal()
        else:
            self.roll_back_externally()
        if self.rng.random() < 0.4:
            self._return_to(withdrawn, needs_new_verdict=has_incident)

    def rebuild(self) -> None:
        """Build the live commit again, as for a new base image. Only an image can break that way."""
        self.build_count += 1
        is_broken = self.host.shows_digest and self.rng.random() < 0.6
        digest = f"sha256:{compute_hash(f'image {self.build_count}')}"
        self._deploy(replace(self.journal.live.build, number=self.build_count, digest=digest, is_broken=is_broken))
        if is_broken:
            self._recover()
        else:
            self._serve_window()

    def restart(self) -> None:
        self.log("Restart the application")
        self.clock.advance(TICK)
        self.host.restart()
        self._poll_and_check()

    def register_stray(self) -> None:
        """Register a build whose deployment then fails before it reaches the host, and release the next one."""
        build = self._create_build()
        digest = build.digest if self.host.shows_digest else ""
        registration = Registration(build.version, f"pipeline-{build.number}", build.commit, digest)
        self.log(f"Register {build}, which is never deployed: {registration}")
        self.portal.register(registration)
        self.journal.stray_registrations.append(registration)
        self._poll_and_check()
        self.rng.choice([self.release, self.release_broken])()

    def release_fix(self) -> None:
        self.release()

    def roll_back_in_portal(self) -> None:
        incident_id = self.portal.declare_incident()
        self._run_rollback(incident_id)
        self.portal.resolve_incident(incident_id)

    def roll_back_externally(self) -> None:
        target = self.rng.choice(self.journal.list_targets()[:2])
        self.log(f"Roll back to {target} outside the portal")
        self.host.roll_back(target.build)
        self.is_held = self.host.blocks_after_rollback
        self.journal.record_switch(target, Cause.EXTERNAL_ROLLBACK)
        self._poll_and_check()

    def fail_to_roll_back(self) -> None:
        incident_id = self.portal.declare_incident()
        self.log("Try to roll back in the portal, which fails at the host")
        self.host.break_rollbacks()
        run = self.portal.run_playbook(incident_id, "instant-rollback")
        assert run.state in ("needs_operator", "failed"), f"The run is {run.state}."
        self.journal.attempted_target = self.journal.find_default_target()
        if self.host.fails_halfway:
            self.journal.stuck_target = self.journal.attempted_target
        self._poll_and_check()
        self.log("Cancel the run and repair the host")
        self.portal.cancel(run)
        self.host.repair()
        self.journal.attempted_target = self.journal.stuck_target = None
        self._poll_and_check()
        if self.rng.random() < 0.5:
            self._run_rollback(incident_id)
            self.portal.resolve_incident(incident_id)
        else:
            self._deploy(self._create_build())
            self.portal.resolve_incident(incident_id)
            self._serve_window()

    def _return_to(self, deployment: HostDeployment, *, needs_new_verdict: bool) -> None:
        self.log(f"Return to {deployment} outside the portal")
        self.host.roll_forward(deployment.build)
        self.is_held = False
        self.journal.record_switch(deployment, Cause.EXTERNAL_ROLL_FORWARD)
        if needs_new_verdict:
            deployment.has_served_full_window = deployment.was_observed = False
        self._poll_and_check()
        self._serve_window()

    def _recover(self) -> None:
        if self.rng.random() < 0.5:
            self._serve_window()
        next(self.recoveries)()

    def _run_rollback(self, incident_id: str) -> None:
        target = self.journal.find_default_target()
        name = self.rng.choice([None, self._get_unique_version(target)])
        self.log(f"Roll back in the portal to {name or 'the default target'}, which should be {target}")
        self._run_to_success(incident_id, "instant-rollback", name)
        self.is_held = self.host.blocks_after_rollback
        self.journal.record_switch(target, Cause.PORTAL_ROLLBACK)
        self._poll_and_check()

    def _get_unique_version(self, deployment: HostDeployment) -> str | None:
        """Return the deployment's version if the portal knows it and no other build has it."""
        version = deployment.build.version
        is_unique = sum(other.build.version == version for other in self.journal.deployments) == 1
        return version if is_unique and (deployment.registration or self.host.shows_version) else None

    def _run_to_success(self, incident_id: str, playbook: str, target: str | None = None) -> None:
        run = self.portal.run_playbook(incident_id, playbook, target)
        messages = [step.message for step in run.steps.exclude(state="succeeded")]
        assert run.state == "succeeded", f"The run is {run.state}: {messages}"

    def _create_build(self, *, is_broken: bool = False) -> Build:
        self.build_count += 1
        number = self.build_count
        commit, digest = compute_hash(f"commit {number}")[:40], f"sha256:{compute_hash(f'image {number}')}"
        version = commit[:12] if self.names_releases_by_commit else f"v2.{number}.0"
        return Build(number, version, commit, digest, is_broken)

    def _deploy(self, build: Build) -> None:
        style, timing = next(self.styles), next(self.timings)
        registration = self._choose_registration(build, style)
        if timing is Timing.BEFORE_HOST and not self._can_register_early(build, style, registration):
            timing = Timing.BEFORE_POLL
        deployment = HostDeployment(build, reference="")
        if timing is Timing.BEFORE_HOST:
            self._register_early(deployment, registration)
        self._put_live(deployment)
        if style is ReferenceStyle.HOST:
            registration = replace(registration, reference=deployment.reference)
        if timing is Timing.AFTER_WEBHOOK and (webhook := self.host.build_webhook()):
            self.log("The host sends a webhook")
            self.portal.receive_webhook(webhook)
            self.oracle.check()
        elif timing is not Timing.BEFORE_POLL or style is ReferenceStyle.UNREGISTERED:
            self._poll_and_check()
        if style is ReferenceStyle.UNREGISTERED:
            return
        if timing is not Timing.BEFORE_HOST:
            self._register(deployment, registration, timing.value)
        if self.rng.random() < 0.3:
            self.log("Repeat the registration")
            deployment.registered_ids |= {self.portal.register(registration, is_repeat=True)} - {""}
            self.oracle.check()

    def _choose_registration(self, build: Build, style: ReferenceStyle) -> Registration:
        commit = self.spelling_rng.choice([build.commit, build.commit[:7], build.commit[:10].upper()])
        return Registration(
            version=build.version,
            reference=build.version if style is ReferenceStyle.VERSION else "",
            commit=self.rng.choice([commit, commit, ""]),
            image_digest=self.rng.choice([build.digest, ""]) if self.host.shows_digest else "",
            migration=self.rng.choice([f"{build.number:04d}_add_column", ""]),
        )

    def _can_register_early(self, build: Build, style: ReferenceStyle, registration: Registration) -> bool:
        """Return whether the host will show something that identifies the registration as this build's.

        Otherwise it is indistinguishable from a late registration of the live build.
        """
        if style in (ReferenceStyle.UNREGISTERED, ReferenceStyle.HOST):
            return False
        is_rebuild = any(deployment.build.commit == build.commit for deployment in self.journal.deployments)
        has_visible_name = self.host.shows_version or (self.host.shows_commit and bool(registration.commit))
        return bool(registration.image_digest) or (has_visible_name and not is_rebuild)

    def _register(self, deployment: HostDeployment, registration: Registration, timing: str) -> None:
        self.log(f"Register {deployment} {timing}: {registration}")
        deployment.registration = registration
        deployment.registered_ids.add(self.portal.register(registration))
        self._poll_and_check()

    def _register_early(self, deployment: HostDeployment, registration: Registration) -> None:
        self.journal.stray_registrations.append(registration)
        self._register(deployment, registration, Timing.BEFORE_HOST.value)
        self.journal.stray_registrations.remove(registration)

    def _put_live(self, deployment: HostDeployment) -> None:
        build, cause = deployment.build, Cause.DEPLOYMENT
        self.log(f"Deploy {build}, which is {'broken' if build.is_broken else 'healthy'}")
        self.clock.advance(TICK / 2)
        self.host.deploy(build)
        deployment.reference = self.host.get_reference(build)
        if self.is_held and not build.is_broken and self.rng.random() < 0.5:
            self.log("Roll forward to it in the portal")
            incident_id = self.portal.declare_incident()
            self._run_to_success(incident_id, "go-forward", deployment.reference)
            self.portal.resolve_incident(incident_id)
            cause = Cause.PORTAL_ROLL_FORWARD
        elif self.is_held:
            self.log("Promote it at the host")
            self.host.roll_forward(build)
        self.is_held = False
        self.journal.record_switch(deployment, cause)

    def _serve_window(self) -> None:
        self.log("Wait for the verification window to end")
        self.portal.wait(VERIFICATION_WINDOW + TICK)
        self.journal.live.has_served_full_window = True
        self.journal.live.was_observed = True
        self.journal.live.is_observed_again = False
        self.oracle.check()

    def _poll_and_check(self) -> None:
        self.portal.poll()
        serving = self.host.get_serving()
        assert serving == self.journal.live.build, f"The host serves {serving}, not {self.journal.live}."
        self.oracle.check()
