"""Carries out an environment's decisions. It asks `decide` again after every outside call."""

from __future__ import annotations

from dataclasses import replace
from uuid import UUID

from django.db import transaction

from apps.core.exceptions import ApplicationError
from apps.detection.alarms.detections import lock_environment
from apps.detection.response import proposing, unknown_migrations
from apps.detection.response.actions import Decision
from apps.detection.response.cases import Case, open_case
from apps.detection.response.decision import NOTHING, list_decisions, list_withdrawals
from apps.detection.response.loading import load_snapshot
from apps.detection.response.reporting import RELEASE_PROBLEMS
from apps.detection.response.state import CaseKey, EnvironmentState, Evidence
from apps.detection.response.target_trial import find_target_failure
from apps.incidents.impact import record_environment_changes, record_new_outage
from apps.incidents.models import Incident
from apps.releases.dependencies import check_databases
from apps.releases.tracking import poll_host_now
from apps.rollbacks.diagnosis import Action, Run
from apps.rollbacks.proposals import PreparedProposal, withdraw_proposal

WITHDRAWAL_REASON = "Another release or rollback has taken its place."
INTERNAL_ERROR = "An internal error occurred. The portal tries again, and you can propose a rollback yourself."


class Responder:
    """One pass over one environment. Evidence lasts only for the pass, so nothing starts on an old confirmation."""

    def __init__(self, environment_id: UUID) -> None:
        self.snapshot = load_snapshot(environment_id)
        self.evidence: dict[CaseKey, Evidence] = {}

    @property
    def state(self) -> EnvironmentState:
        return replace(self.snapshot.state, evidence=self.evidence)

    def act(self) -> None:
        """Withdraw, propose and start what the state calls for. Call it outside a transaction."""
        # People open the incident as soon as they are told, and it must already be about this failure.
        if any(problem.kind in RELEASE_PROBLEMS for problem in self.state.problems):
            record_environment_changes(self.snapshot.environment)
        for problem in self.state.problems:
            if problem.is_new_outage and not problem.is_expected:
                record_new_outage(self.snapshot.environment, problem.since)
        for run in list_withdrawals(self.state):
            self._withdraw(run)
            self._reload()
        while decision := self._find_new_case():
            case = open_case(self.snapshot, decision)
            self.evidence[case.key] = Evidence()
            try:
                self._pursue(case)
            except ApplicationError as error:
                self.evidence[case.key] = replace(self.evidence[case.key], obstacle=error.message)
            except Exception:  # the caller still tells people about the failure
                self.evidence[case.key] = replace(self.evidence[case.key], obstacle=INTERNAL_ERROR)
                raise

    def _find_new_case(self) -> Decision | None:
        decisions = list_decisions(self.state)
        return next((row for row in decisions if row.raises_alarm and row.case_key not in self.evidence), None)

    def _pursue(self, case: Case) -> None:
        self.evidence[case.key] = case.confirm()
        poll_host_now(self.snapshot.environment)  # the failures may be those of a deployment that was not seen yet
        self._reload()
        decision = self._decide(case)
        if not decision.raises_alarm:
            return
        case = open_case(self.snapshot, decision)
        incident = case.raise_alarm()
        self.evidence[case.key] = Evidence(incident_id=incident.pk)
        if decision.creates_run and (plan := self._plan(case, incident)):
            self._create_run(case, plan)
            self._reload()

    def _plan(self, case: Case, incident: Incident) -> PreparedProposal | None:
        """Gather the remaining evidence, and return the plan if a run is still called for."""
        environment = case.watch.environment
        evidence = replace(case.check_edge(incident), is_incomplete=not check_databases(environment))
        self.evidence[case.key] = evidence
        if not self._decide(case).creates_run:
            return None
        plan = proposing.plan_rollback(case, incident, self.snapshot.pre_approvals[case.watch.pk])
        evidence = replace(evidence, unknown_migrations=unknown_migrations.describe_for_plan(plan))
        self.evidence[case.key] = replace(evidence, doubt=proposing.describe_plan_doubt(plan) or evidence.doubt)
        decision = self._decide(case)
        for doubt in (self.evidence[case.key].doubt, evidence.doubt, case.problem.doubt):
            if doubt and doubt != decision.blocker:  # approvers need it even if it is not why the rollback waits
                plan = proposing.add_finding(plan, {"level": "warning", "text": doubt})
        needs_trial = decision.action is Action.START and plan.draft.effects.release and environment.tries_target
        if needs_trial and (warning := find_target_failure(plan.proposal_input.target)):
            self.evidence[case.key] = replace(evidence, doubt=warning["text"])
            return proposing.add_finding(plan, warning)
        return plan

    @transaction.atomic
    def _create_run(self, case: Case, plan: PreparedProposal) -> None:
        planned_action = self._decide(case).action
        lock_environment(case.watch.environment)
        self._reload()  # planning takes seconds, in which a person or another worker may have acted
        decision = self._decide(case)
        if decision.action is Action.START and planned_action is not Action.START:  # its target has not been tried
            self.evidence[case.key] = replace(self.evidence[case.key], is_incomplete=True)
        elif decision.creates_run and all(self._withdraw(run) for run in self.state.runs if run.suggested_by):
            proposing.create_run(case, plan, decision, self.snapshot.pre_approvals[case.watch.pk].pre_approval)

    def _withdraw(self, run: Run) -> bool:
        return withdraw_proposal(self.snapshot.rollbacks[run.id], reason=WITHDRAWAL_REASON)

    def _decide(self, case: Case) -> Decision:
        return next((row for row in list_decisions(self.state) if row.case_key == case.key), NOTHING)

    def _reload(self) -> None:
        self.snapshot = load_snapshot(self.snapshot.environment.pk)
