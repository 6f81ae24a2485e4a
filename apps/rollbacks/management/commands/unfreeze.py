"""Lifts freezes from the command line. Requires only the database."""

from typing import Any
from uuid import UUID

from django.core.management.base import BaseCommand, CommandError, CommandParser
from django.db import transaction

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.core.clock import database_now
from apps.deployments.freezes import (
    LiftOptions,
    approve_global_lift,
    cancel_own_freeze,
    format_lift_extent,
    format_local_scope,
    format_scope,
    lift_as_operator,
    lift_global_freeze,
    lift_remainder_as_operator,
    load_lift_options,
    select_occurrence,
)
from apps.deployments.models import Freeze, FreezeState
from apps.deployments.permissions import is_installation_operator, is_limited_to_own_organisation
from apps.deployments.services import request_lift
from apps.people.management import as_command_error
from apps.rollbacks.blocked_runs import describe_lift_effects
from apps.rollbacks.management.arguments import (
    add_freeze_arguments,
    get_person_by_email,
    resolve_freeze_scope,
)


class Command(BaseCommand):
    """unfreeze --user EMAIL [--approver EMAIL] --reason TEXT [--service SLUG [--environment NAME]] [--all]

    One person requests the lift and another approves it. Without --approver, the approval request stays open for a vote
    in the browser. A global freeze requires --approver. Under self-approval, no approver is needed, and
    the freeze after a restore is lifted only for the user's organisation.
    """

    help = (
        "Lift the freezes with exactly this scope. Requires a second user's approval: name the approver with "
        "--approver, or omit it to open an approval request. A team of one with break-glass needs no approval, and "
        "lifts the freeze after a restore only for its own organisation."
    )
    requires_system_checks = []  # they load every URL pattern, which is slow

    def add_arguments(self, parser: CommandParser) -> None:
        add_freeze_arguments(parser)
        parser.add_argument(
            "--approver", metavar="EMAIL", help="approver who is present; recorded as named by the operator"
        )
        parser.add_argument(
            "--id", type=UUID, help="select one freeze, which need not be in effect, instead of a scope"
        )
        parser.add_argument("--series", action="store_true", help="end a recurring freeze instead of one occurrence")
        parser.add_argument(
            "--cancel", action="store_true", help="cancel your own freeze before it starts (needs --id)"
        )

    def handle(self, *args: str, **options: Any) -> None:
        """Request a lift for each freeze of the scope. With --approver, lift it immediately as the operator."""
        person = get_person_by_email(options["user"], options["organisation"])
        approver = get_person_by_email(options["approver"], person.organisation.slug) if options["approver"] else None
        if options["cancel"] and not options["id"]:
            raise CommandError("--cancel requires --id ID. Nothing was changed.")
        for freeze in _select_freezes(person, options):
            with as_command_error():
                if options["cancel"]:  # withdraws one's own freeze before it starts, which needs no approval
                    cancel_own_freeze(freeze, by=person, reason=options["reason"])
                    self.stdout.write(f"Cancelled the deployment freeze for {format_scope(freeze)} {freeze.schedule}.")
                elif freeze.lifted_at and freeze.group_id:
                    lift_remainder_as_operator(freeze, requester=person, approver=approver, reason=options["reason"])
                    lift_global_freeze(freeze.group_id)
                    self.stdout.write(f"{freeze.stops.capitalize()} for all organisations are no longer frozen.")
                else:
                    self._lift_or_request(freeze, person, approver, options["reason"], series=options["series"])

    def _lift_or_request(
        self, freeze: Freeze, person: Person, approver: Person | None, reason: str, *, series: bool
    ) -> None:
        """Request approval to lift the freeze, unless a request is open. With an `approver`, lift it immediately."""
        effects = describe_lift_effects(freeze)
        [lift_options] = load_lift_options(person, [freeze], database_now())
        lifts_now = lift_options.is_immediate or approver is not None
        if freeze.group_id and not lifts_now:
            raise CommandError(f"{_explain_global_refusal(lift_options)} Nothing was changed.")
        is_local = lift_options.is_immediate and is_limited_to_own_organisation(person, freeze)
        group_id = None if is_local else freeze.group_id
        with transaction.atomic():
            approval_request = None if lift_options.is_immediate else _get_reusable_request(freeze, series=series)
            if approval_request is None:
                approval_request = request_lift(freeze, by=person, reason=reason, series=series)
            if approver and not approval_request.is_self_approval:  # the operator names them in place of a vote
                lift_as_operator(freeze, approval_request, requester=person, approver=approver)
            elif group_id and not is_installation_operator(person):  # an operator's request has recorded it
                approve_global_lift(freeze, by=person)
        if group_id:  # an event handler only logs its errors, so make sure before reporting success
            lift_global_freeze(group_id)

        freeze_label = f"{freeze.stops} for {format_local_scope(freeze) if is_local else format_scope(freeze)}"
        is_scheduled = freeze.starts_at is not None
        if is_scheduled:
            freeze.refresh_from_db(fields=["occurrence_to_lift"])  # requesting the lift sets it
            freeze_label += f" ({format_lift_extent(freeze, freeze.occurrence_to_lift)})"
        if lifts_now and is_scheduled:
            self.stdout.write(f"Lifted the freeze on {freeze_label}.")
        elif lifts_now:
            self.stdout.write(f"{freeze_label.capitalize()} are no longer frozen.")
        else:
            self.stdout.write(
                f"Requested to lift the freeze on {freeze_label}. A second user must approve at {approval_request.url}."
            )
            if lift_options.break_glass and not (series and freeze.repeat):
                self.stdout.write("You can also lift it there with break-glass.")
            self.stdout.write("Effect of lifting:")
        self.stdout.write(effects)
        if is_local and Freeze.objects.active().filter(group_id=freeze.group_id).exists():
            self.stdout.write("Other organisations stay frozen until they lift the freeze themselves.")


def _explain_global_refusal(lift_options: LiftOptions) -> str:
    """Say how to lift a global freeze that the user cannot lift without an approver."""
    if lift_options.approval:
        return "--all requires --approver EMAIL, because an approval in the browser covers only one organisation."
    if lift_options.break_glass:
        return "No other user can approve lifting this freeze. Use break-glass under Rollbacks → Freezes."
    return lift_options.denial_reason


def _select_freezes(person: Person, options: dict[str, Any]) -> list[Freeze]:
    """Return the freeze with the given ID, or those in effect with exactly the given scope. Raises CommandError.

    A global freeze that is in effect only in other organisations is returned as the person's lifted row.
    """
    freezes = Freeze.objects.visible_to(person).active().order_by("created_at")
    freezes = freezes.select_related("service", "environment__service", "approval_request")
    not_found_lines = ["No matching freeze found. Nothing was changed."]
    if options["id"]:
        # Lifting a global freeze affects other organisations, so it must be requested explicitly.
        candidates = freezes if options["all"] else freezes.exclude(scope="all")
        matches = list(candidates.filter(pk=options["id"]))
    else:
        target = resolve_freeze_scope(person, options)
        frozen_activity = options["stops"]  # deployments or rollbacks
        if target.scope != "all" and freezes.filter(stops=frozen_activity, scope="all").exists():
            not_found_lines.append("Use --all for a freeze of all organisations, such as the one after a restore.")
        freezes = freezes.filter(stops=frozen_activity, scope=target.scope)
        if target.scope == "service":
            freezes = freezes.filter(service=target.service)
        if target.scope == "environment":
            freezes = freezes.filter(environment=target.environment)
        now = database_now()
        matches = freezes.list_in_effect(now)
        if target.scope == "all" and not matches:
            # The person's organisation may have lifted only its own row, and a team of one cannot lift the operator's.
            active_group_ids = Freeze.objects.active().filter(stops=frozen_activity, scope="all").values("group_id")
            matches = list(Freeze.objects.visible_to(person).filter(group_id__in=active_group_ids))
        for freeze in freezes:
            if freeze.get_state(now) == FreezeState.SCHEDULED:
                not_found_lines.append(f"Use --id {freeze.pk} for the freeze scheduled {freeze.schedule}.")
    if not matches:
        raise CommandError("\n".join(not_found_lines))
    return matches


def _get_reusable_request(freeze: Freeze, *, series: bool) -> ApprovalRequest | None:
    """Return the open lift request, unless it has expired or lifts a different part of a recurring freeze."""
    now = database_now()
    if freeze.repeat:
        occurrence = select_occurrence(freeze, now, series=series)
        # A lift is identified by the start of its occurrence, or by None if it ends the whole series.
        requested_start = occurrence.starts_at if occurrence else None
        if requested_start != freeze.occurrence_to_lift:
            return None
    return freeze.get_open_lift_request(now)
