"""What a run built, and the evidence that an approver needs before it goes live. Reads only stored data."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from apps.deployments.models import SHORT_COMMIT_LENGTH, Deployment
from apps.releases.identity import ReleaseIdentity
from apps.rollbacks.models import Rollback, Step, StoredBuild
from apps.rollbacks.outcomes.commits.code_changes import CodeChanges, find_code_changes
from apps.rollbacks.states import ComparisonStatus, StepKind, StepState

WORKFLOW_ACTIONS = ("dispatch_workflow", "dispatch_unmarked")


@dataclass(frozen=True)
class BuildDetails:
    """A run's build. `code_changes` compares it with the release that was live before the run, if that is known."""

    build: StoredBuild
    code_changes: CodeChanges | None
    steps: list[Step]  # the workflows and manual steps that have ended

    @property
    def warning(self) -> str:
        """What is wrong with the build's commits, or that they are unknown. Empty if it only adds commits."""
        changes = self.code_changes
        if changes and changes.status == ComparisonStatus.LOADING:
            return ""
        if not changes or not (changes.result or changes.status == ComparisonStatus.SAME_COMMIT):
            return "Whether this build has a new commit is unknown."
        directions = {commit_range["direction"] for commit_range in changes.ranges}
        if "added" not in directions:
            return f"This build has no new commit since {changes.live.version}."
        return f"This build lacks commits that are in {changes.live.version}." if "removed" in directions else ""

    @property
    def summary(self) -> str:
        """The commits in one line, for approvers in chat and the API."""
        return f"{self.warning} {self.code_changes.summary if self.code_changes else ''}".strip()

    @property
    def outdated_workflows(self) -> list[Step]:
        """The workflows that ran on another commit, for example because the branch moved in between."""
        built = ReleaseIdentity(commit=self.build["commit"])
        workflows = [step for step in self.steps if built.commit and step.baseline.get("workflow_commit")]
        return [step for step in workflows if not built.has_recorded_commit(step.baseline["workflow_commit"])]


def find_build(steps: Iterable[Step]) -> StoredBuild | None:
    """Return the latest build that a run's steps, given in order, have reported."""
    builds = [step.baseline["build"] for step in steps if "build" in step.baseline]
    return builds[-1] if builds else None


def is_built_by(steps: Iterable[Step], deployment: ReleaseIdentity) -> bool:
    """Return whether one of a run's steps created this deployment, or merged its commit."""
    return any(
        ("build" in step.baseline and step.baseline["build"]["reference"] == deployment.reference)
        or deployment.has_recorded_commit(step.baseline.get("merge_commit", ""))
        for step in steps
    )


def as_deployment(run: Rollback, build: StoredBuild) -> Deployment:
    """Return an unsaved deployment for comparing commits. A stored one could be offered as a target before approval."""
    return Deployment(
        organisation_id=run.organisation_id,
        service_id=run.service_id,
        environment_id=run.environment_id,
        version=build["commit"][:SHORT_COMMIT_LENGTH] or "the build",
        commit=build["commit"],
    )


def get_build_details(run: Rollback) -> BuildDetails | None:
    """Return the details of the run's build, or None if it has built nothing."""
    steps = list(run.steps.all())
    build = find_build(steps)
    if build is None:
        return None
    code_changes = find_code_changes(run.previous, as_deployment(run, build)) if run.previous else None
    ended = [step for step in steps if step.is_done or step.state == StepState.FAILED]
    evidence_steps = [step for step in ended if step.kind == StepKind.MANUAL or step.action in WORKFLOW_ACTIONS]
    return BuildDetails(build, code_changes, evidence_steps)
