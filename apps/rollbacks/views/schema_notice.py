"""Tells a proposer that the target does not fit the database, and links to a way around that."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from django.urls import reverse

from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.planning.restore_choice import describe_missing_point
from apps.rollbacks.planning.schema_conflicts import RecommendedRollback, SchemaConflict
from apps.rollbacks.planning.target_choice import has_newer_release
from apps.rollbacks.views.proposal_origin import build_proposal_url


class SchemaNotice(NamedTuple):
    title: str
    text: str
    url: str = ""
    link_label: str = ""


def build_schema_notice(
    conflict: SchemaConflict,
    restore: RecommendedRollback | None,
    preview: ProposalPreview,
    origin_params: Mapping[str, str],
) -> SchemaNotice | None:
    """Return a notice if the selection has an unhandled schema risk, or is the alternative to one."""
    environment, recommended = conflict.environment, conflict.recommended
    if preview.target is None:
        return None
    if conflict.alternative and preview.target == conflict.alternative.target.deployment:
        title = f"{preview.target.version} is offered in place of {conflict.target.deployment.version}."
        return SchemaNotice(title, f"{conflict.risk.message} {conflict.alternative.note}")
    if not preview.assessment.has_unhandled_schema_risk:
        return None
    title = f"{preview.target.version} may not fit the database."
    if recommended is None and restore:
        url = build_proposal_url([environment], **origin_params, **restore.form_params)
        return SchemaNotice(title, f"{restore.target.deployment.version} has a restore point.", url, "Review restore")
    if recommended is None:
        text = f"{conflict.advice} {describe_missing_point(environment, conflict)}".rstrip()
        if not has_newer_release(environment):
            return SchemaNotice(title, text)
        return SchemaNotice(title, text, reverse("rollbacks:roll_forward", args=[environment.pk]), "Roll forward")
    url = build_proposal_url([environment], **origin_params, **recommended.form_params)
    return SchemaNotice(title, conflict.advice, url, "Use that plan")
