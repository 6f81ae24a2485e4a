"""An environment's schema evidence outside any plan, for its page and the API."""

from __future__ import annotations

from dataclasses import dataclass

from apps.databases.evidence import AssessedChange, Database, list_databases
from apps.databases.models import SchemaExemption
from apps.deployments.models import Deployment, Environment
from apps.releases.targets import get_target_page
from apps.rollbacks.planning.repair_step import get_step_blocker
from apps.rollbacks.planning.repair_undo import PendingUndo, list_pending_undos
from apps.rollbacks.planning.schema_compatibility import SchemaVerdict, assess_live_release, assess_target
from apps.rollbacks.planning.schema_obstacles import filter_started_rollbacks, find_schema_obstacle
from apps.rollbacks.planning.target_choice import choose_target


@dataclass(frozen=True)
class SchemaReport:
    """The verdict on one target. `target` and `verdict` are None if there is no earlier release."""

    targets: list[Deployment]
    older_pages: list[tuple[str, str]]  # the ID of each page's first deployment, and a label
    target: Deployment | None
    verdict: SchemaVerdict | None
    databases: list[Database]
    exemptions: list[SchemaExemption]
    repair_blocker: str  # why a plan cannot run the verdict's repair

    @property
    def pending_undos(self) -> list[PendingUndo]:
        return list_pending_undos(self.databases)

    @property
    def changes(self) -> tuple[AssessedChange, ...]:
        """Every change since the target. A plan lists only the first ones."""
        return self.verdict.changes if self.verdict else ()


def build_report(environment: Environment, target: Deployment | None) -> SchemaReport:
    """Report whether a rollback target is compatible with the current database schema. Calls no provider.

    Without `target`, use one that has just failed on this database, the default rollback target, or else the latest
    deployment that is not live.
    """
    page = get_target_page(environment, None, cursor=str(target.pk) if target else "", selected="", query_host=False)
    candidates = page.targets  # the latest deployments, and those just before the target
    selectable = [candidate.deployment for candidate in candidates if not candidate.is_live]
    default = choose_target(environment, candidates=candidates).candidate
    if target is None:
        if obstacle := find_schema_obstacle(environment):
            target = obstacle.run.target
        elif default:
            target = default.deployment
        elif selectable:
            target = selectable[0]

    verdict = None
    if target:
        if target not in selectable:  # the report's list of choices must include the selected one
            selectable.append(target)
        replaced_release = environment.rollback_source(target)
        if target == replaced_release and (run := filter_started_rollbacks(environment).filter(target=target).first()):
            replaced_release = run.previous  # a restored release had to start on that release's migration history
        verdict = assess_live_release(target) if target == replaced_release else assess_target(target, replaced_release)
    exemptions = environment.schema_exemptions.select_related("deployment", "created_by").order_by("created_at")
    return SchemaReport(
        targets=selectable,
        older_pages=page.cursor_choices[1:],
        target=target,
        verdict=verdict,
        databases=list_databases(environment.pk),
        exemptions=list(exemptions),
        repair_blocker=get_step_blocker(environment, verdict) if verdict else "",
    )
