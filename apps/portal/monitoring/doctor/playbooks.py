"""Checks of stored playbooks, which may have been published before a validation rule existed."""

from __future__ import annotations

from collections.abc import Iterator

from apps.accounts.models import Organisation
from apps.playbooks import library
from apps.playbooks.definition import CheckStep, get_installed_catalogue
from apps.playbooks.linter.step_conditions import check_conditions_satisfiable
from apps.playbooks.models import AutosavedForm
from apps.providers.connections.findings import parse_findings
from apps.providers.models import Connection
from rollback_portal.distribution import format_command
from rollback_portal.sdk.availability import Availability


def check_step_conditions(organisation: Organisation) -> Iterator[str]:
    for playbook in library.list_published(organisation.pk):
        for finding in check_conditions_satisfiable(playbook.definition, get_installed_catalogue()):
            if finding.code == "never_runs":
                yield f"The playbook “{playbook.name}” needs a new revision. {finding.message} {finding.advice}"


def check_commit_status_access(organisation: Organisation) -> Iterator[str]:
    """Report the connections that cannot read CI results, if a playbook has a step that needs them."""
    steps = [step for playbook in library.list_published(organisation.pk) for step in playbook.definition.steps]
    if not any(isinstance(step, CheckStep) and step.check.use == "code.commit_status" for step in steps):
        return
    for connection in Connection.objects.active_in(organisation):
        for finding in parse_findings(connection.findings):
            if finding.availability.get("commit_status") == Availability.UNAVAILABLE:
                yield f"With “{connection}”, a person must confirm each commit_status step. {finding.message}"


def check_unsaved_input(organisation: Organisation) -> Iterator[str]:
    if AutosavedForm.objects.filter(organisation=organisation).exists():
        yield (
            "Playbook input that an earlier version stored is not in a draft yet. Run "
            f"`{format_command('portal prepare')}`, which logs any input that it cannot move."
        )
