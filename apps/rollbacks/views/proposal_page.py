"""The page that proposes a single run: its targets, inputs and previewed plan."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import render
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.core.exceptions import NotFoundError
from apps.core.forms import clean_or_raise
from apps.databases.restore_points import find_fitting_point
from apps.deployments.models import Deployment, Environment, ImageState, Reservation
from apps.deployments.permissions import get_release_visibility
from apps.deployments.scheduling import find_window, get_active_reservations
from apps.deployments.services import resolve_deployment_id
from apps.incidents.impact import focus_on_environment, get_environments
from apps.incidents.models import Incident
from apps.incidents.page import get_recovery_deadline
from apps.playbooks import lifecycle
from apps.playbooks.defaults import PlaybookOption
from apps.playbooks.definition import Definition, EffectKind, Input, Operation, predict_operations, restores_release
from apps.playbooks.file_format import mark_required_inputs
from apps.playbooks.models import Playbook
from apps.playbooks.permissions import may_edit
from apps.releases.targets import (
    FAULTY_STATUSES,
    Target,
    TargetPage,
    TargetStatus,
    explain_no_target,
    get_eligibility,
    get_target_page,
    list_unstored_builds,
    list_unstored_releases,
)
from apps.releases.verdicts import get_verdict
from apps.rollbacks.advice.proposal_preview import ProposalPreview, add_plan
from apps.rollbacks.diagnosis import Diagnosis, diagnose
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import repair_step
from apps.rollbacks.planning.available_playbooks import (
    PlaybookOptions,
    list_available,
    list_service_starts,
    list_unavailable,
)
from apps.rollbacks.planning.cache import PlanningCache
from apps.rollbacks.planning.database_steps import find_database_steps, list_reversals
from apps.rollbacks.planning.effects import names_own_release, selects_target, switches_release
from apps.rollbacks.planning.prediction import build_prediction_input, predict_step_specs
from apps.rollbacks.planning.recent_changes import SUGGESTION_FINDING_CODE
from apps.rollbacks.planning.schema_compatibility import (
    SchemaVerdict,
)
from apps.rollbacks.planning.steps import sketch_steps
from apps.rollbacks.planning.target_check import is_restore
from apps.rollbacks.planning.target_choice import RefusalCode, TargetChoice, choose_target, get_candidate_page
from apps.rollbacks.planning.target_risk import TargetRisk, select_worst_risk
from apps.rollbacks.progress.queue_position import find_run_ahead
from apps.rollbacks.views import proposal_origin, proposal_panel
from apps.rollbacks.views.plan_decision import build_unplanned_facets
from apps.rollbacks.views.playbook_picker import PlaybookForm
from apps.rollbacks.views.proposal_form import ProposalForm
from apps.rollbacks.views.proposal_pickers import build_proposal_pickers, render_choices
from apps.rollbacks.views.proposal_submission import Submission
from apps.rollbacks.views.proposal_summary import ProposalSummary
from apps.rollbacks.views.schema_notice import SchemaNotice, build_schema_notice
from apps.web.decision_panel import Action, Risk, RiskRank
from apps.web.requests import Request

# By the most serious operation. Until the inputs are filled in, there is no plan to take a title from.
HEADINGS = {
    Operation.RESTORE_DATA: "Restore {environment} data",
    Operation.CHANGE_DATA: "Change {environment} data",
    Operation.REVERT_CONFIGURATION: "Revert the configuration of {environment}",
    Operation.RESUME_GITOPS: "Hand control of {environment} back to Git",
    Operation.REVERT_PULL_REQUEST: "Revert a pull request on {environment}",
    Operation.SHIP_BUILD: "Ship a hotfix to {environment}",
    Operation.TURN_OFF_FLAGS: "Turn off a feature on {environment}",
    Operation.TURN_ON_FLAGS: "Turn on a feature on {environment}",
    Operation.CHANGE_FLAGS: "Change feature flags on {environment}",
}


@dataclass(frozen=True)
class TargetOption:
    """A selectable release. `schema_verdict` and `risk` are None for a new release."""

    target: Target
    schema_verdict: SchemaVerdict | None = None
    risk: TargetRisk | None = None  # as the viewer may see it


class ProposalPage:
    """The bound forms of a proposal. `selected` is None if the environment has no playbook."""

    def __init__(self, submission: Submission) -> None:
        """Bind the forms to the request, and select a playbook for a rollback or a roll-forward (`kind`)."""
        self.submission = submission
        self.request = submission.request
        self.environment = submission.environments[0]
        self.form = ProposalForm(self.request.POST, self.request.GET)
        data = clean_or_raise(self.form)
        self.kind: str = self.request.GET.get("kind") or data["kind"] or "rollback"
        playbooks = list_available(self.environment, self.kind)
        if playbooks or self.form.get_selection("playbook"):  # a start or restart is never the default
            playbooks += list_service_starts(self.environment, self.kind)
        self.playbook_form = PlaybookForm(self.incident, self.kind, playbooks, self.form.get_selection("playbook"))
        self.selected = self.playbook_form.get_selected(playbooks)
        if self.selected:
            _drop_previous_playbook_defaults(self.form, playbooks, self.selected.playbook)

    @property
    def incident(self) -> Incident:
        """A copy of the incident whose `environment` is the selected one."""
        return focus_on_environment(self.submission.incident, self.environment)

    @cached_property
    def _target_page(self) -> TargetPage:
        cursor, selected = self.form.get_text("target_page"), self.form.get_selection("target")
        visibility = get_release_visibility(self.request.person)
        if self.kind != "rollback":  # a fix need not predate the failure
            return get_target_page(self.environment, None, cursor=cursor, selected=selected, visibility=visibility)
        return get_candidate_page(
            self.incident, cursor=cursor, selected=selected, query_host=True, visibility=visibility
        )

    @cached_property
    def _diagnosis(self) -> Diagnosis:
        return diagnose(self.environment, self.submission.incident)

    @cached_property
    def _target_choice(self) -> TargetChoice:
        failure, changes = self._diagnosis.failure, self._diagnosis.changes
        return choose_target(self.environment, failure, candidates=self._target_page.targets, changes=changes)

    @cached_property
    def _has_internal_access(self) -> bool:
        return bool(may(self.request.person, SEE_INTERNAL, self.environment))

    def _format_switch_heading(self, kind: str) -> str:
        return f"Roll {'forward' if kind == 'forward' else 'back'} {self.environment}"

    def render(self, preview: ProposalPreview | None = None, *, error: str = "") -> HttpResponse:
        """Render the form. Pass `preview` if the selection has already been planned."""
        context = {
            "submission": self.submission,
            "incident": self.submission.incident,
            "environment": self.environment,
            "kind": self.kind,
            "heading": self._format_switch_heading(self.kind),
            "has_internal_access": self._has_internal_access,
            "error": error,
            "selected_playbook": self.selected,
            "playbook_form": self.playbook_form,
            "unavailable_playbooks": list_unavailable(self.environment, self.kind),
            **self._build_environment_context(),
        }
        if self.selected:
            context |= self._build_plan_context(self.selected, preview)
        return render(self.request, "rollbacks/new.html", context, status=422 if error else 200)

    def render_choices(self, input_name: str) -> HttpResponse:
        """Render the choices for an input of the selected playbook. Raises `NotFoundError` if it has no picker."""
        if self.selected is None:
            raise NotFoundError("Not found.")
        pickers = build_proposal_pickers(self.submission, self.environment, self.selected.definition)
        is_start_known = self.submission.alert or not self.submission.declares_incident
        started_at = self.submission.incident.started_at if is_start_known else None
        return render_choices(self.request, pickers.get(input_name), started_at)

    def _build_environment_context(self) -> dict[str, object]:
        """Return the environment's health and queue, and links for also rolling back others that run its release."""
        environment = self.environment
        person = self.request.person
        is_rollback = self.kind == "rollback"
        faulty_release = environment.rollback_source()
        running_release = proposal_origin.list_running(faulty_release, person) if faulty_release and is_rollback else []
        others_running_release = [other for other in running_release if other != environment]
        # Suggest rolling them back together, but without mixing production and non-production environments.
        suggested = [environment, *proposal_origin.filter_same_tier(others_running_release, environment)]
        origin_params = self.submission.origin_params
        selection = {name: value for name in ("playbook", "target") if (value := self.form.get_selection(name))}
        incident_environments = get_environments(self.submission.incident)
        return {
            "also_running": others_running_release,
            "suggested_count": len(suggested),
            "suggested_url": proposal_origin.build_proposal_url(suggested, **origin_params),
            "group_url": reverse("rollbacks:new_group", query={**origin_params, "environment": str(environment.pk)}),
            "also_affected": [other for other in incident_environments if other != environment],
            "recovery_deadline": get_recovery_deadline(self.incident),
            "unfinished_run": _find_unfinished_run(self.incident),
            # An unsaved rollback stands in for the proposal, to find the run that it would have to wait for.
            "run_ahead": find_run_ahead(Rollback(environment=environment), timezone.now()),
            "proposal_url": proposal_origin.build_proposal_url(
                [environment], kind=self.kind, **selection, **origin_params
            ),
            "maintenance_window": find_window(environment.live) if is_rollback else None,
        }

    def _build_plan_context(self, selected: PlaybookOption, preview: ProposalPreview | None) -> dict[str, object]:
        """Return the selected playbook's targets, inputs and steps. Without `preview`, plan the selection first."""
        incident = self.incident
        playbook, definition = selected
        inputs = self.form.read_inputs(definition)
        options = self._list_target_options(selected, inputs)
        target_id = str(preview.target.pk) if preview and preview.target else self._get_target_id(options, definition)
        selected_option = next((option for option in options if str(option.target.deployment.pk) == target_id), None)
        selected_target = selected_option.target if selected_option else None
        schema_verdict = selected_option.schema_verdict if selected_option else None
        preview = preview or self._build_preview(selected, selected_option, inputs)

        # The user can also select a release that the hosting provider has, but the portal has not stored.
        list_unstored = list_unstored_releases if self.kind == "rollback" else list_unstored_builds
        unstored_releases = list_unstored(self.environment) if selects_target(definition, self.environment) else []
        unstored_target = next((release for release in unstored_releases if release.reference == target_id), None)
        summary = ProposalSummary(
            self.submission, [preview], unstored_version=unstored_target.version if unstored_target else ""
        )
        target_risk = selected_option.risk if selected_option else None
        if selected_target and target_risk and preview.assessment.schema_verdict.restore_step:
            target_risk = select_worst_risk(self.environment, selected_target, None)  # the current schema is replaced
            target_risk = target_risk.redact() if target_risk and not self._has_internal_access else target_risk
        offers_restore = self.kind == "rollback" and not restores_release(definition)

        return {
            **summary.build_context(),
            "report": self._diagnosis.report if self._has_internal_access else None,
            "schema_notice": self._build_schema_notice(preview) if options else None,
            **self._build_effects_context(summary, schema_verdict, target_risk),
            "preview": preview,
            "source_eligibility": get_eligibility(preview.source) if preview.source else None,
            "target_options": [option for option in options if option.target in self._target_page.listed],
            "target_page": self._target_page if options else None,
            "live_fault": _find_live_fault(self._target_page.targets) if options else None,
            "selected_target": selected_target,
            "target_risk": target_risk,
            "selected_target_id": target_id,
            "unstored_releases": unstored_releases,
            "unstored_target": unstored_target,
            "no_target_reason": "" if target_id else self._explain_no_default(options),
            "needs_reason": _needs_reason(preview),
            "reason": self.form.get_text("reason"),
            "repair_blocker": repair_step.get_step_blocker(self.environment, schema_verdict) if schema_verdict else "",
            "restore_point": find_fitting_point(self.environment, selected_target.deployment)
            if selected_target and offers_restore
            else None,
            "stale_reasons": list(lifecycle.list_current_stale_reasons(playbook).values()),
            **self._build_inputs_context(definition, inputs),
            "has_required_inputs": any(spec.required for spec in _list_input_specs(definition, inputs)),
            "time_zone": timezone.get_current_timezone_name(),
            "reservations": _list_conflicting_reservations(definition, incident, self.request),
        }

    def _build_inputs_context(self, definition: Definition, inputs: dict[str, object]) -> dict[str, object]:
        """Return the inputs' fields. A required input that has a picker gets its list in the panel."""
        pickers = build_proposal_pickers(self.submission, self.environment, definition)
        cards, fields = [], []
        for spec in mark_required_inputs(definition, inputs).inputs:
            field = {"spec": spec, "value": self.form.get_input_text(spec), "picker": pickers.get(spec.name)}
            if spec.required and spec.name in pickers:
                cards.append(field)
            else:
                fields.append(field)
        return {"picker_cards": cards, "inputs": fields}

    def _build_effects_context(
        self, summary: ProposalSummary, schema_verdict: SchemaVerdict | None, target_risk: TargetRisk | None
    ) -> dict[str, object]:
        """Return what the applicable steps do. What concerns the target is shown only if they switch to it."""
        (preview,) = summary.previews
        if schema_verdict and preview.assessment.schema_verdict.restore_step:  # the current schema is replaced
            schema_verdict = preview.assessment.schema_verdict
        applicable = preview.assessment.outline.definition
        is_switch = switches_release(applicable, self.environment)
        might_switch = Operation.ROLL_BACK in predict_operations(applicable, assume_switch=True)
        operations = {effect.operation for effect in preview.effects} or predict_operations(applicable)
        primary = min(operations, key=list(Operation).index, default=Operation.RUN_STEPS)
        heading = HEADINGS.get(primary, "{playbook} on {environment}")
        heading = heading.format(playbook=applicable.name, environment=self.environment)
        if is_switch and primary.kind != EffectKind.DATA:
            heading = self._format_switch_heading(preview.assessment.proposal_input.definition.kind)
        # The playbook's conditions may need a target even if these steps do not.
        lacks_target = preview.target is None and selects_target(preview.definition, self.environment)
        shows_target = lacks_target or (is_switch and not names_own_release(preview.definition))
        changes = proposal_panel.build_proposed_changes(preview, shows_target=shows_target)
        if preview.plan is None and shows_target and schema_verdict:
            changes = replace(changes, facets=build_unplanned_facets(preview, schema_verdict))
        risks = proposal_panel.list_target_risks(preview, target_risk if shows_target or might_switch else None)
        if is_switch and self.kind == "rollback" and self._has_internal_access:
            cautions = proposal_panel.list_cautions(preview, self._diagnosis.changes)
            risks = [*(Risk(RiskRank.WARNING, detail=text, code=SUGGESTION_FINDING_CODE) for text in cautions), *risks]
        panel = summary.build_panel(proposal_panel.build_header(preview, heading, primary), changes, risks)
        context: dict[str, object] = {
            "heading": heading,
            "panel": replace(panel, secondary=self._list_other_actions(preview)),
            "shows_target": shows_target,
            "schema_verdict": schema_verdict if might_switch else None,
            "might_switch": might_switch,
        }
        return context if is_switch else context | {"also_running": []}

    def _build_schema_notice(self, preview: ProposalPreview) -> SchemaNotice | None:
        if self.kind != "rollback" or not self._has_internal_access:
            return None
        conflict = self._target_choice.schema_conflict
        return (
            build_schema_notice(conflict, self._target_choice.restore, preview, self.submission.origin_params)
            if conflict
            else None
        )

    def _list_target_options(self, selected: PlaybookOption, inputs: dict[str, object]) -> list[TargetOption]:
        """Return the selectable releases and whether each that has run before fits the current database schema."""
        if not selects_target(selected.definition, self.environment):
            return []
        is_rollback = self.kind == "rollback"
        # The live release is selectable only to undo a rollout in progress, or to restore one of its points.
        can_undo_rollout = is_rollback and self.environment.desired_id not in (None, self.environment.live_id)
        live = self.environment.live
        offers_live = can_undo_rollout or (is_rollback and live and find_fitting_point(self.environment, live))
        targets = [target for target in self._target_page.targets if offers_live or not target.is_live]
        restored = [target.deployment for target in targets if is_restore(target.deployment, self.kind)]
        verdicts = self._assess_schema(restored, selected, inputs)
        has_internal_access = may(self.request.person, SEE_INTERNAL, self.environment)
        options = []
        for target in targets:
            verdict = verdicts.get(target.deployment.pk)
            risk = select_worst_risk(self.environment, target, verdict) if verdict else None
            options.append(TargetOption(target, verdict, risk.redact() if risk and not has_internal_access else risk))
        return options

    def _assess_schema(
        self, targets: list[Deployment], selected: PlaybookOption, inputs: dict[str, object]
    ) -> dict[UUID, SchemaVerdict]:
        """Return each target's compatibility with the database schema, and the steps that would change the schema."""
        playbook, definition = selected
        assert playbook.published is not None
        cache = PlanningCache(self.environment, [playbook.slug])
        verdicts = cache.assess_targets(targets, self.environment.rollback_source())
        sketch = sketch_steps(definition, {})
        if not find_database_steps(sketch) and not list_reversals(sketch):
            return verdicts
        # Step conditions can depend on the migrations being reverted, so the steps differ between targets.
        for target in targets:
            proposal_input = build_prediction_input(
                self.submission.incident,
                self.environment,
                playbook.published,
                definition,
                requester=self.request.person,
                target=target,
                inputs=inputs,
            )
            verdicts[target.pk] = verdicts[target.pk].with_steps(predict_step_specs(proposal_input, cache))
        return verdicts

    def _explain_no_default(self, options: Sequence[TargetOption]) -> str:
        refusal = self._target_choice.refusal if options and self.kind == "rollback" else None
        if refusal is None or refusal.code is RefusalCode.NO_CANDIDATE:
            return explain_no_target(option.target for option in options)
        has_internal_access = may(self.request.person, SEE_INTERNAL, self.environment)
        return f"{refusal.reason if has_internal_access else 'No target is suggested.'} You can still select a release."

    def _get_target_id(self, options: Sequence[TargetOption], definition: Definition) -> str:
        """Return the deployment ID of the target that the form selects, or of the default one."""
        targets = [option.target for option in options]
        requested = self.form.get_selection("target")
        if not requested and self.kind != "rollback":
            return _get_forward_target_id(targets, self.environment.live)
        if not requested:
            default = self._target_choice.select_rollback(definition) if options else None
            return str(default.target.deployment.pk) if default else ""
        # The form identifies a release that had no deployment row yet by the provider's ID (`reference`) instead.
        for target in targets:
            if target.deployment.reference == requested:
                return str(target.deployment.pk)
        return resolve_deployment_id(requested)  # follows a merge of duplicate deployments

    def _build_preview(
        self, selected: PlaybookOption, option: TargetOption | None, inputs: dict[str, object]
    ) -> ProposalPreview:
        """Plan the current selection without storing it. A playbook that keeps the release targets the live one."""
        assert selected.playbook.published is not None
        target = option.target.deployment if option else None
        preview = ProposalPreview(
            incident=self.submission.incident,
            environment=self.environment,
            revision=selected.playbook.published,
            target=target if selects_target(selected.definition, self.environment) else self.environment.live,
            inputs=inputs,
            requester=self.request.person,
            reason=self.form.get_text("reason"),
            repair_schema=self.form.repair_schema,
            restore_database=self.form.restore_database,
            skip_hooks=self.form.skip_hooks,
        )
        return add_plan(preview)

    def _list_other_actions(self, preview: ProposalPreview) -> tuple[Action, ...]:
        if not may_edit(self.request.person):
            return ()
        query = {
            "revision": str(preview.revision.number),
            "environment": str(self.environment.pk),
            "severity": preview.incident.approval_severity,
            "target": preview.target.reference if preview.target else "",
        }
        return (Action("Dry run", url=reverse("rollbacks:dry_run", args=[preview.definition.slug], query=query)),)


def _drop_previous_playbook_defaults(form: ProposalForm, playbooks: PlaybookOptions, selected: Playbook) -> None:
    """If the form was rendered for another playbook, drop its unedited inputs, so that the new defaults apply."""
    for playbook, definition in playbooks:
        if playbook.slug == form.cleaned_data["rendered_playbook"] and playbook.slug != selected.slug:
            form.drop_unedited_inputs(definition)


def _find_live_fault(targets: Sequence[Target]) -> TargetStatus | None:
    status = next((target.eligibility.status for target in targets if target.is_live), None)
    return status if status in FAULTY_STATUSES else None


def _get_forward_target_id(targets: list[Target], live: Deployment | None) -> str:
    """Return the ID of the first newer release that is not known to be bad, or ""."""
    for target in targets:
        is_newer = live is None or target.deployment.deployed_at > live.deployed_at
        is_ruled_out = target.verdict is not None  # it was rolled back or marked bad
        if is_newer and not is_ruled_out and not target.is_stuck:
            return str(target.deployment.pk)
    return ""


def _list_conflicting_reservations(definition: Definition, incident: Incident, request: Request) -> list[Reservation]:
    """Return other people's reservations of the environments that the playbook would use.

    Those are the incident's environment, and any whose name or kind is in a step's name, as in "Test in staging".
    """
    step_name_words = {word for step in definition.steps for word in step.name.casefold().split()}
    environments = Environment.objects.visible_to(request.person).active().filter(service_id=incident.service_id)
    required_environments = []
    for environment in environments:
        is_named_in_step = any(name in step_name_words for name in (*environment.known_names, environment.kind))
        if is_named_in_step or environment.pk == incident.environment_id:
            required_environments.append(environment)
    return [
        reservation
        for reservation in get_active_reservations(required_environments).values()
        if reservation.person_id != request.person.pk
    ]


def _find_unfinished_run(incident: Incident) -> Rollback | None:
    """Return an unfinished run in the same environment, to warn against a duplicate proposal."""
    return Rollback.objects.filter(environment_id=incident.environment_id).order_by("-proposed_at").first_open()


def _list_input_specs(definition: Definition, inputs: dict[str, object]) -> list[Input]:
    """Return the inputs for both the default and the current values, so that the fields stay in place on the page."""
    return [spec for values in ({}, inputs) for spec in mark_required_inputs(definition, values).inputs]


def _needs_reason(preview: ProposalPreview) -> bool:
    """Return whether the release that the steps send is refused without a reason. It need not be the selected one."""
    target = preview.target
    if target is None or target == preview.source:
        return False
    return bool(get_verdict(target) or (target.image_report and target.image_report.state == ImageState.MISSING))
