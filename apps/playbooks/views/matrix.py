"""The decision matrix page: the decision rules of all published playbooks, with their approvers."""

from __future__ import annotations

from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.core.list_pages import search_list
from apps.playbooks import permissions
from apps.playbooks.definition.playbook import SEVERITIES
from apps.playbooks.library import get_decision_matrix
from apps.playbooks.matrix_overview import build_lines, get_conflicts_by_row, get_search_text
from apps.web.requests import Request


@require_GET
def decision_matrix(request: Request) -> HttpResponse:
    """Show the decision rules of all published playbooks, grouped by incident severity, most severe first."""
    permissions.may_read(request.person).raise_if_denied()
    rows = get_decision_matrix(request.organisation.pk)
    conflicts = get_conflicts_by_row(rows)
    page = search_list(request, rows, get_text=get_search_text, singular="row", plural="rows", key=lambda row: row.pk)
    # Each row is one decision rule. Add its required approvers and conflicting rules, for the current page only.
    rows_with_details = build_lines(request.organisation, page.rows, conflicts)
    entries = page.with_rows(rows_with_details)
    groups = []
    for severity in (*SEVERITIES, ""):  # rows without a severity come last
        severity_entries = [entry for entry in entries if entry.row.rule.severity == severity]
        if severity_entries:
            groups.append((severity, severity_entries))
    context = {
        "groups": groups,
        "has_conflicts": bool(conflicts),
        "entries": entries,
        "may_edit": permissions.may_edit(request.person),
    }
    return render(request, "playbooks/matrix.html", context)
