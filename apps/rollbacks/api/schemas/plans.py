"""Response schemas for what a plan would do, and for what was found while it was built."""

from __future__ import annotations

from typing import Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from pydantic import Field

from apps.deployments.models import Deployment
from apps.playbooks.models import Revision
from apps.rollbacks.dependents import Dependent
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.commits.code_changes import get_code_changes
from apps.rollbacks.planning.formatting import list_destructive_previews
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.web.rest_api import ResponseSchema


class RollbackDeployment(ResponseSchema):
    """A deployment that a rollback restores or replaces."""

    id: UUID
    reference: str = Field(description="The hosting provider's identifier.")
    version: str
    commit: str


class RollbackPlaybook(ResponseSchema):
    """The playbook revision that the plan was built from."""

    slug: str
    revision: int

    @classmethod
    def from_model(cls, revision: Revision) -> Self:
        return cls(slug=revision.playbook.slug, revision=revision.number)


class PlanNextAction(ResponseSchema):
    """What one or more of the team's next actions at the host do after the rollback."""

    actions: list[str] = Field(description="Any of `git_deploy`, `cli_deploy`, `secret_change` and `scale_up`.")
    effect: str = Field(description="`keeps`, `replaces`, `held`, `fails`, `restores_bad_release` or `unknown`.")
    is_warning: bool = Field(description="Whether the effect is dangerous. It is then also listed in `findings`.")
    text: str


class PlanFinding(ResponseSchema):
    """Something that was found while the plan was built. It is not covered by the plan's hash."""

    level: str = Field(description="`ok`, `warning` or `unknown`.")
    text: str
    code: str | None = Field(default=None, exclude_if=lambda code: code is None)
    read_at: str | None = Field(
        default=None, exclude_if=lambda read_at: read_at is None, description="When the database schema was read."
    )


class PlanChangeNote(ResponseSchema):
    """A statement about one kind of change."""

    kind: str = Field(description="`code`, `configuration`, `schema`, `flags`, `dependency`, `data` or `other`.")
    text: str


class PlanRecentChange(PlanChangeNote):
    """A change before the incident, or a dependency's outage."""

    at: str = Field(description="When it happened or was first seen, in RFC 3339 format.")


class PlanRecentChanges(ResponseSchema):
    """What had changed before the incident when the plan was built."""

    suggested_action: str = Field(
        description="`roll_back_code`, `restore_configuration`, `fix_dependency`, `repair_schema`, `turn_off_flags`, "
        "`fix_tls_or_dns`, `undo_rollback`, `deploy_fix`, `confirm_recovery` or `investigate`. "
        "Any but `roll_back_code` is a reason against rolling back the code, which the finding with the code "
        "`suggested_action` states."
    )
    changes: list[PlanRecentChange] = Field(description="Oldest first.")
    unknowns: list[PlanChangeNote] = Field(description="What could have changed unseen. Empty in new plans.")


class PlanDestructivePreview(ResponseSchema):
    """What approvers accept before a destructive step runs. Times are in RFC 3339 format, in UTC."""

    position: int
    loses: str = Field(description="The data that is lost.")
    lost_from: str | None
    lost_until: str | None
    lost_seconds: float | None = Field(validation_alias="window", description="Null unless both times are known.")
    safety_copy: str = Field(description="The backup that is taken first, or why there is none.")
    interruptible: bool
    support: str = Field(description="The provider's support contact, or empty.")

    @classmethod
    def list_for(cls, plan: PlanDocument) -> list[Self]:
        return [cls.model_validate(preview) for preview in list_destructive_previews(plan)]


class RollbackDependentService(ResponseSchema):
    """A service that depends on the one that is rolled back."""

    service: str
    name: str
    direct: bool
    via: str | None = Field(description="For an indirect dependency, the service in between, if you may view it.")

    @classmethod
    def from_dependent(cls, dependent: Dependent) -> Self:
        return cls(
            service=dependent.service.slug,
            name=dependent.service.name,
            direct=dependent.is_direct,
            via=dependent.via.slug if dependent.via else None,
        )


class CodeChangeCommit(ResponseSchema):
    """A commit. `title` is the first line of its message."""

    sha: str
    title: str
    author: str
    url: str


class CodeChangePullRequest(ResponseSchema):
    """A merged pull request."""

    reference: str = Field(description="Its number as the code host writes it, such as #47 or !47.")
    title: str
    author: str
    url: str


class CodeChangeRange(ResponseSchema):
    """The commits that only one of two releases contains, newest first."""

    total: int = Field(description="Can exceed the length of `commits`.")
    url: str
    commits: list[CodeChangeCommit]
    pull_requests: list[CodeChangePullRequest]
    pull_request_error: str = Field(description="Why some pull requests may be missing, or empty.")


class CodeChangeDeploymentLinks(ResponseSchema):
    """A deployment's pages in the portal and at its provider."""

    html_url: str
    provider_url: str | None

    @classmethod
    def from_model(cls, deployment: Deployment, service_url: str) -> Self:
        return cls(html_url=f"{service_url}#deployment-{deployment.pk}", provider_url=deployment.provider_url or None)


class CodeChangeDeployments(ResponseSchema):
    """The two deployments that are compared."""

    previous: CodeChangeDeploymentLinks
    target: CodeChangeDeploymentLinks


class RollbackCodeChanges(ResponseSchema):
    """The commits that a rollback removes and adds. Both are null until `status` is `ready`."""

    status: str
    summary: str
    will_retry: bool
    compare_url: str | None
    removed: CodeChangeRange | None
    added: CodeChangeRange | None
    deployments: CodeChangeDeployments

    @classmethod
    def find_for(cls, rollback: Rollback) -> Self | None:
        """Return the code changes between the replaced release and the target, or None if the run replaces none."""
        code_changes = get_code_changes(rollback)
        if code_changes is None:
            return None
        result = code_changes.result or {}
        service_url = settings.BASE_URL + reverse("releases:service", args=[rollback.service.slug])
        return cls.from_row(
            code_changes,
            compare_url=code_changes.url or None,
            removed=result.get("removed"),
            added=result.get("added"),
            deployments=CodeChangeDeployments(
                previous=CodeChangeDeploymentLinks.from_model(code_changes.live, service_url),
                target=CodeChangeDeploymentLinks.from_model(code_changes.target, service_url),
            ),
        )
