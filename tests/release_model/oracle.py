"""Compares the state of the portal with the journal. Each check raises AssertionError on a mismatch."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from tests.release_model.journal import HostDeployment, Journal, Switch
from tests.release_model.statements import GateQuestion, Row, TimelineEntry

if TYPE_CHECKING:
    from tests.release_model.portal import Portal

LIVE_BY_RUN, LIVE_WITHOUT_RUN = "deployment.went_live", "deployment.seen_live"
LIVE_KINDS = (LIVE_BY_RUN, LIVE_WITHOUT_RUN, "deployment.served_after_run")
ROLLED_BACK_KINDS = ("environment.held", "environment.pinned")
STATE_BY_VERDICT_KIND = {
    "release.verified": "verified",
    "release.verification_failed": "failed",
    "release.left_unverified": "inconclusive",
}
IMPOSSIBLE_KINDS = ("deployment.marked_good", "deployment.marked_unfit")
STALLED_KIND = "deployment.rollout_stalled"


class Oracle:
    """Call `check` after each event."""

    def __init__(self, journal: Journal, portal: Portal) -> None:
        self.journal, self.portal = journal, portal
        self.rows: dict[HostDeployment, Row] = {}
        self.checked_switch_count = 0
        self.verdict_counts: Counter[HostDeployment] = Counter()

    def check(self) -> None:
        new_switches = self.journal.switches[self.checked_switch_count :]
        self._match_rows()
        for deployment, row in self.rows.items():
            self._check_row(deployment, row)
            self._check_verification(deployment, row)
        if new_switches and self.journal.live.is_observed_again:
            assert self.rows[self.journal.live].verification == "pending", "A release that returns is observed again."
        if any(switch.cause.is_rollback for switch in new_switches):
            self._check_gate_after_rollback()
        self._check_default_target()
        self._check_timeline(new_switches)
        self.checked_switch_count = len(self.journal.switches)

    def check_gate(self, deployment: HostDeployment) -> None:
        """The gate refuses exactly the artefacts that were rolled back, under every name that identifies one."""
        is_blocked = self.journal.is_blocked(deployment)
        for question in self._list_gate_questions(deployment):
            passes = self.portal.passes_gate(question)
            assert passes != is_blocked, f"The gate {'passes' if passes else 'refuses'} {deployment} as {question}."

    def _check_gate_after_rollback(self) -> None:
        """Ask about the target and everything since. The gate is too slow to ask about all history each time."""
        for deployment in self.journal.deployments:
            if deployment.build.number >= self.journal.live.build.number:
                self.check_gate(deployment)

    def _check_registered_ids(self, deployment: HostDeployment) -> None:
        """Every ID that a pipeline was given resolves to the deployment's row."""
        for registered_id in deployment.registered_ids:
            resolved_id = self.portal.resolve_id(registered_id)
            assert resolved_id == self.rows[deployment].id, f"The registration of {deployment} is on {resolved_id}."

    def _match_rows(self) -> None:
        """Each deployment has one row. The only other rows are the unconfirmed ones of stray registrations."""
        unmatched = self.portal.list_rows()
        for registration in self.journal.stray_registrations:
            matches = [row for row in unmatched if row.is_unconfirmed and row.version == registration.version]
            assert matches, f"{registration} matches nothing at the host, but has no unconfirmed row."
            row = matches[0]
            assert not row.is_live, f"{row} was never live."
            assert not row.is_rolled_back, f"{row} was never rolled back."
            assert row.verification not in ("verified", "failed"), f"{row} was never observed."
            unmatched.remove(row)
        self.rows = {}
        for deployment in self.journal.deployments:
            matches = [row for row in unmatched if self._is_row_of(row, deployment)]
            assert len(matches) == 1, f"{deployment} has {len(matches)} rows."
            self.rows[deployment] = matches[0]
            unmatched.remove(matches[0])
        assert not unmatched, f"These rows are no deployment at the host: {unmatched}"

    def _is_row_of(self, row: Row, deployment: HostDeployment) -> bool:
        if self.journal.has_digests:
            return row.image_digest == deployment.build.digest
        return row.reference == deployment.reference

    def _check_row(self, deployment: HostDeployment, row: Row) -> None:
        build, registration = deployment.build, deployment.registration
        assert not row.is_unconfirmed, f"{deployment} was deployed, but is unconfirmed."
        assert row.is_live == (deployment is self.journal.live), f"{deployment} has live={row.is_live}."
        assert row.is_rolled_back == deployment.is_rolled_back, f"{deployment} has rolled_back={row.is_rolled_back}."
        assert row.good is None, f"No one has marked {deployment}, but it has good={row.good}."
        assert build.commit.startswith(row.commit.lower()), f"{deployment} has the commit of another build."
        if registration is None:
            other_versions = {other.build.version for other in self.journal.deployments} - {build.version}
            assert row.version not in other_versions, f"{deployment} has the version {row.version}."
            assert not row.migrations, f"{deployment} has the migrations of another build."
            return
        assert row.version == registration.version, f"{deployment} has the version {row.version}."
        assert row.commit.lower().startswith(registration.commit.lower()), f"{deployment} lacks its registered commit."
        assert "".join(row.migrations) == registration.migration, f"{deployment} has migrations {row.migrations}."
        if deployment.registered_ids != {row.id}:
            self._check_registered_ids(deployment)

    def _check_verification(self, deployment: HostDeployment, row: Row) -> None:
        is_suspected = row.target_status in ("possibly_faulty", "verification_failed")
        assert deployment.build.is_broken or not is_suspected, f"{deployment} is healthy, but {row.target_status}."
        states = self._list_true_states(deployment)
        assert row.verification in states, (
            f"{deployment} is {row.verification}, not {states}: {row.verification_reason}"
        )

    def _list_true_states(self, deployment: HostDeployment) -> list[str]:
        if deployment.was_observed:
            verdict = "failed" if deployment.build.is_broken else "verified"
            is_verified_again = deployment.is_observed_again and deployment is self.journal.live
            return [verdict, "pending"] if is_verified_again else [verdict]  # an attempt without a verdict restores it
        if deployment.has_served_full_window and deployment is self.journal.live:
            return ["inconclusive", "pending"]  # it is observed again whenever it returns
        undecided = "pending" if deployment is self.journal.live else "inconclusive"
        return [undecided, "failed"] if deployment.build.is_broken else [undecided]

    def _list_gate_questions(self, deployment: HostDeployment) -> list[GateQuestion]:
        """Return the names that the portal knows, except those shared by builds with different verdicts."""
        build, row = deployment.build, self.rows[deployment]
        questions = [GateQuestion(build.version, image_digest=build.digest)] if self.journal.has_digests else []
        siblings = [other for other in self.journal.deployments if other.build.commit == build.commit]
        if len({self.journal.is_blocked(sibling) for sibling in siblings}) > 1:
            return questions
        if row.version == build.version:
            questions.append(GateQuestion(build.version))
        if row.commit:
            questions.append(GateQuestion(build.version, commit=build.commit))
        if row.commit or build.commit.startswith(row.version):
            questions.append(GateQuestion(build.commit[: (7, 9, 40)[build.number % 3]]))
        return questions

    def _check_default_target(self) -> None:
        expected = self.journal.find_default_target()
        self._check_target(expected, is_automatic=False)
        if expected and not expected.was_observed and not self.journal.stuck_target:
            self._check_target(self.journal.find_automatic_target(), is_automatic=True)

    def _check_target(self, expected: HostDeployment | None, *, is_automatic: bool) -> None:
        target_id = self.portal.find_default_target(is_automatic=is_automatic)
        actual = self._find_deployment(target_id) if target_id else None
        assert actual is expected, (
            f"The {'automatic' if is_automatic else 'default'} target is {actual}, not {expected}."
        )

    def _check_timeline(self, switches: list[Switch]) -> None:
        entries = self.portal.read_timeline()
        announced = [
            f"{entry.kind} for {self._find_deployment(entry.subject_id)}"
            for entry in entries
            if entry.kind in LIVE_KINDS
        ]
        expected = [
            f"{LIVE_BY_RUN if switch.cause.is_portal_run else LIVE_WITHOUT_RUN} for {switch.deployment}"
            for switch in switches
        ]
        assert announced == expected, f"The timeline has {announced}, not {expected}."
        for entry in entries:
            assert entry.kind not in IMPOSSIBLE_KINDS, f"Nothing warrants {entry}."
            if entry.kind in ROLLED_BACK_KINDS:
                self._check_rollback_entry(entry, switches)
            elif entry.kind in STATE_BY_VERDICT_KIND:
                self._check_verdict_entry(entry)
            elif entry.kind == STALLED_KIND:
                assert self._find_deployment(entry.subject_id) is self.journal.stuck_target, (
                    f"Nothing warrants {entry}."
                )

    def _check_rollback_entry(self, entry: TimelineEntry, switches: list[Switch]) -> None:
        versions = [self.rows[switch.deployment].version for switch in switches if switch.cause.is_rollback]
        if self.journal.attempted_target and entry.kind == "environment.pinned":  # a block can outlast a failed switch
            versions.append(self.rows[self.journal.attempted_target].version)
        assert entry.details["version"] in versions, f"There was no such rollback: {entry}"

    def _check_verdict_entry(self, entry: TimelineEntry) -> None:
        deployment = self._find_deployment(entry.subject_id)
        states = self._list_true_states(deployment) + (["inconclusive"] if deployment.is_observed_again else [])
        assert STATE_BY_VERDICT_KIND[entry.kind] in states, f"{deployment} has {entry}."
        self.verdict_counts[deployment] += 1
        live_count = sum(switch.deployment is deployment for switch in self.journal.switches)
        assert self.verdict_counts[deployment] <= live_count, f"{deployment} has one verdict too many: {entry}"

    def _find_deployment(self, row_id: str) -> HostDeployment:
        by_id = {row.id: deployment for deployment, row in self.rows.items()}
        deployment = by_id.get(row_id) or by_id.get(self.portal.resolve_id(row_id))
        assert deployment, f"The portal refers to {row_id}, which is no deployment at the host."
        return deployment
