"""Lifts freezes from the command line. Requires the database and two people."""

from typing import Any

from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import transaction

from apps.accounts.management.errors import as_command_error
from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.states import ApprovalState
from apps.deployments import lifecycle
from apps.deployments.freezes.kill_switch import format_scope
from apps.deployments.freezes.lifting import lift_as_operator
from apps.deployments.models import Freeze
from apps.rollbacks.blocked_runs import describe_lift_effects
from apps.rollbacks.management.arguments import (
    FreezeScope,
    add_freeze_arguments,
    get_person_by_email,
    resolve_freeze_scope,
)


class Command(BaseCommand):
    """unfreeze --user EMAIL [--approver EMAIL] --reason TEXT [--service SLUG [--environment NAME]] [--all]

    One person requests the lift and another approves it. Without --approver, the approval request stays open for a vote
    in the browser. A global freeze requires --approver.
    """

    help = (
        "Lift the freezes with exactly this scope. Requires a second user's approval: name the approver with "
        "--approver, or omit it to open an approval request."
    )
    requires_system_checks = []  # they load every URL pattern, which is slow

    def add_arguments(self, parser: CommandParser) -> None:
        add_freeze_arguments(parser)
        parser.add_argument(
            "--approver", metavar="EMAIL", help="approver who is present; recorded as named by the operator"
        )
        parser.add_argument("--second", metavar="EMAIL", dest="approver", help="deprecated; use --approver")

    def handle(self, *args: str, **options: Any) -> None:
        """Request a lift for each freeze of the scope. With --approver, lift it immediately as the operator."""
        person = get_person_by_email(options["user"], options["organisation"])
        approver = get_person_by_email(options["approver"], person.organisation.slug) if options["approver"] else None
        if options["all"] and approver is None:
            raise CommandError(
                "--all requires --approver EMAIL, because an approval in the browser covers only one "
                "organisation. Nothing was changed."
            )
        frozen_activity = options["stops"]  # such as "rollbacks"
        freezes = _list_active_freezes(person, resolve_freeze_scope(person, options), frozen_activity)
        if not freezes:
            raise CommandError("No matching freeze found. Nothing was changed.")
        for freeze in freezes:
            with as_command_error():
                self._lift_or_request(freeze, person, approver, options["reason"])

    def _lift_or_request(self, freeze: Freeze, person: Person, approver: Person | None, reason: str) -> None:
        """Request approval to lift the freeze, unless a request is open. With an `approver`, lift it immediately."""
        effects = describe_lift_effects(freeze)
        with transaction.atomic():
            approval_request = _get_open_lift_request(freeze)
            if approval_request is None:
                approval_request = lifecycle.request_lift(freeze, by=person, reason=reason)
            if approver:
                lift_as_operator(freeze, approval_request, requester=person, approver=approver)

        freeze_label = f"{freeze.stops} for {format_scope(freeze)}"  # `stops` is what is frozen, such as "rollbacks"
        if approver:
            self.stdout.write(f"{freeze_label.capitalize()} are no longer frozen.")
        else:
            self.stdout.write(
                f"Requested to lift the freeze on {freeze_label}. A second user must approve at {approval_request.url}."
            )
            self.stdout.write("Effect of lifting:")
        self.stdout.write(effects)


def _list_active_freezes(person: Person, target: FreezeScope, stops: str) -> list[Freeze]:
    """Return the active freezes with exactly this scope. `stops` is what they freeze, such as "rollbacks"."""
    freezes = Freeze.objects.visible_to(person).active().filter(stops=stops, scope=target.scope)
    if target.scope == "service":
        freezes = freezes.filter(service=target.service)
    if target.scope == "environment":
        freezes = freezes.filter(environment=target.environment)
    return list(freezes.select_related("service", "environment__service", "approval_request").order_by("created_at"))


def _get_open_lift_request(freeze: Freeze) -> ApprovalRequest | None:
    approval_request = freeze.approval_request
    if approval_request and approval_request.state == ApprovalState.OPEN:
        return approval_request
    return None
