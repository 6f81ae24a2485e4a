"""Decision matrix API."""

from __future__ import annotations

from typing import Annotated, Self

from django.conf import settings
from django.urls import reverse
from ninja import Query, Router
from pydantic import Field

from apps.deployments.services import resolve_service
from apps.playbooks import permissions
from apps.playbooks.definition.vocabulary import Recommendation, Symptom
from apps.playbooks.library import get_decision_matrix
from apps.playbooks.matrix.matrix import Symptoms, filter_by_service, rule_matches
from apps.playbooks.matrix_overview import MatrixLine, build_lines, get_conflicts_by_row
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["playbooks"])

MAX_FIX_MINUTES = 365 * 24 * 60
"""Upper limit for the estimated time to fix. Anything longer counts as no fix expected."""


class TriageAnswers(rest_api.Body):
    """Triage answers about an incident."""

    symptom: Symptom | None = None
    affected_users_percent: float | None = Field(None, ge=0, le=100)
    fix_minutes: Annotated[int, Field(ge=0, le=MAX_FIX_MINUTES), rest_api.AS_MINUTES] | None = Field(
        None, description="Estimated minutes until a fix is live. Omit if no fix is expected."
    )
    workaround: bool | None = None
    error_rate_percent: float | None = Field(
        None, ge=0, le=100, description="Error rate in percent. For an incident, defaults to the current measurement."
    )

    def merge_into(self, defaults: Symptoms) -> Symptoms:
        """Return `defaults` overridden by the answers that were given."""
        return Symptoms(
            wrong=defaults.wrong if self.symptom is None else self.symptom,
            percent=defaults.percent if self.affected_users_percent is None else self.affected_users_percent,
            fix_minutes=defaults.fix_minutes if self.fix_minutes is None else self.fix_minutes,
            workaround=defaults.workaround if self.workaround is None else self.workaround,
            error_percent=defaults.error_percent if self.error_rate_percent is None else self.error_rate_percent,
        )


class DecisionMatrixListing(TriageAnswers, rest_api.Listing):
    """If any triage answer is given, only the matching rows are listed."""

    service: str | None = Field(None, description="Service slug or ID. Lists only the rows that apply to it.")


class DecisionRuleLocation(rest_api.ResponseSchema):
    """Where a row is defined."""

    playbook: str
    line: int | None


class DecisionRuleResponse(rest_api.ResponseSchema):
    """A row of the decision matrix: an issue, its conditions and the recommended action."""

    severity: str | None
    issue: str
    symptoms: list[Symptom] = Field(description="The symptoms that it matches. Empty matches any.")
    above_percent: int | float | None = Field(description="Exclusive lower bound for the share of affected users.")
    up_to_percent: int | float | None = Field(description="Inclusive upper bound for the share of affected users.")
    error_rate_above_percent: int | float | None
    error_rate_up_to_percent: int | float | None
    fix_above_minutes: int | None = Field(description="Matches if a fix would take longer.")
    no_workaround: bool
    recommendation: Recommendation
    respond_minutes: int | None
    approvers: str = Field(description="Who must approve. Empty unless the row recommends its playbook.")
    playbook: str
    services: list[str]
    line: int | None = Field(description="Its line in the playbook's source.")
    conflicts: list[DecisionRuleLocation] = Field(description="Milder or stricter rows that can match as well.")
    html_url: str

    @classmethod
    def from_line(cls, line: MatrixLine) -> Self:
        """Serialize a row of the decision matrix. The response's `line` is the rule's line number in its playbook."""
        rule = line.row.rule
        return cls.from_row(
            rule,
            severity=rule.severity or None,
            symptoms=list(rule.symptoms),
            above_percent=rule.affected_users_above_percent,
            up_to_percent=rule.affected_users_up_to_percent,
            fix_above_minutes=rule.time_to_fix_above_minutes,
            approvers=line.approvers,
            playbook=line.row.slug,
            services=list(line.row.services),
            conflicts=[DecisionRuleLocation(playbook=row.slug, line=row.rule.line) for row in line.conflicts],
            html_url=f"{settings.BASE_URL}{reverse('playbooks:matrix')}?at={line.pk}#{line.pk}",
        )


@router.get(
    "/matrix", response=rest_api.Page[DecisionRuleResponse], summary="List decision matrix rows, strictest first"
)
def list_matrix(request: Request, listing: Query[DecisionMatrixListing]) -> rest_api.Page[DecisionRuleResponse]:
    """Lists the rows of all published playbooks.

    With triage answers, only matching rows are returned, and the first one determines the severity. Rows that
    are limited to some services match only if `service` is one of them.
    """
    permissions.may_read(rest_api.get_actor(request)).raise_if_denied()
    all_rows = get_decision_matrix(request.organisation.pk)
    service_slugs = resolve_service(request, listing.service).known_slugs if listing.service else frozenset()
    no_answers = Symptoms()
    answers = listing.merge_into(no_answers)

    if answers != no_answers:
        service_rows = filter_by_service(all_rows, service_slugs)  # without a service, the rows for all services
        matching_rows = tuple(row for row in service_rows if rule_matches(row.rule, answers))
    elif service_slugs:
        matching_rows = filter_by_service(all_rows, service_slugs)
    else:
        matching_rows = all_rows

    # Paginate the raw rows first, so that display lines are built only for this page.
    page = rest_api.paginate_list(request, matching_rows, render=lambda row: row)
    lines = build_lines(request.organisation, page.items, get_conflicts_by_row(all_rows))
    return rest_api.Page(items=[DecisionRuleResponse.from_line(line) for line in lines], next=page.next)
