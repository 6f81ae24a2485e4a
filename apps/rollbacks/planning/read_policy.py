"""Decides which provider reads may run while a plan is built, and records them in the audit log.

Reads use the connection's stored credentials. A step that was not reviewed, because it is in a draft or contains the
requester's own input, chooses what is read and therefore needs the same permission as a manual check.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass

from apps.accounts.models import Person
from apps.checks.allowed_queries import get_query_denial_reason
from apps.checks.manual_checks import record_check_request, record_url_check_request
from apps.checks.url_checks import uses_private_access
from apps.deployments.models import Environment
from apps.playbooks.definition import Definition, Input, InputKind, iter_nested_names
from apps.providers.models import Connection
from apps.providers.permissions import may_query
from apps.rollbacks.planning.plan_types import StepSpec, get_playbook_name
from apps.rollbacks.planning.provider_state import PartReading
from apps.rollbacks.states import StepKind
from rollback_portal.sdk.contract import ActionCall, Provider

NOT_PERMITTED_MESSAGE = (
    "Not run: this request comes from a draft or an input, and you do not have permission to query connections. Ask "
    "someone who has it to start a dry run."
)
NOT_STARTED_MESSAGE = (
    "Not run: this request comes from a draft or an input. To run it, select “Start dry run”, or use POST in the API."
)
ENUMERATED_INPUT_KINDS = frozenset({InputKind.CHOICE, InputKind.YES_NO})


@dataclass(frozen=True)
class ReadPolicy:
    """The reads that `requester` may cause. `unreviewed_steps` holds step names.

    `runs_custom_reads` is False for a GET request, which a link or a read-only token can cause.
    """

    environment: Environment
    requester: Person
    unreviewed_steps: frozenset[str]
    is_dry_run: bool
    runs_custom_reads: bool

    def authorise_check(self, spec: StepSpec, provider: Provider, call: ActionCall) -> str:
        """Return why the requester may not run this check during planning, or "" if they may.

        An allowed check is recorded in the audit log if it is unreviewed or runs database queries.
        """
        is_reviewed = self._is_reviewed(spec)
        if is_reviewed and not provider.list_queries(call):
            return ""  # a reviewed check without database queries needs no permission and is not audited

        connection = self._get_connection(spec)
        if not is_reviewed and (connection_denial := self._get_denial_reason(connection)):
            return connection_denial
        is_reviewed_dry_run = is_reviewed and self.is_dry_run  # exempt from the query permission
        if not is_reviewed_dry_run and (query_denial := self._get_query_denial_reason(provider, call)):
            return query_denial
        record_check_request(connection, by=self.requester, title=provider.get_check(call.action).title, call=call)
        return ""

    def authorise_url_check(self, spec: StepSpec) -> str:
        """Like `authorise_check`, for a URL check. Secret headers and a runner count as credentials."""
        if self._is_reviewed(spec) or not uses_private_access(self.environment, spec["check"]):
            return ""
        if reason := self._get_denial_reason(self.environment):
            return reason
        record_url_check_request(self.environment, by=self.requester, check=spec["check"])
        return ""

    def authorise_readings(self, readings: Sequence[PartReading]) -> None:
        """Set `skip_reason` on each pending read of a provider's state that the requester may not make."""
        for reading in readings:
            if self._is_reviewed(reading.spec):
                continue
            # A custom read runs a query or request that the playbook's author wrote.
            if not reading.skip_reason and reading.provider.has_custom_read(reading.call):
                reading.skip_reason = self._authorise_custom_read(reading)
            # The parameters can name any resource, such as a feature flag, and a dry run would reveal its state.
            if self.is_dry_run and _is_directed_by_parameters(reading):
                self._authorise_directed_read(reading)  # sets `skip_reason` if denied

    def may_check_availability(self, spec: StepSpec, provider: Provider, call: ActionCall) -> bool:
        """Return True if the provider may be asked about this call. Otherwise only the connection check decides."""
        if self._is_reviewed(spec):
            return True
        if provider.list_queries(call) or (spec["kind"] == StepKind.ACTION and provider.has_custom_read(call)):
            return False
        return not self.is_dry_run or bool(may_query(self.requester, self._get_connection(spec)))

    def _is_reviewed(self, spec: StepSpec) -> bool:
        """Return whether the step is published, and has no free-form inputs."""
        return get_playbook_name(spec) not in self.unreviewed_steps

    def _authorise_custom_read(self, reading: PartReading) -> str:
        """Return why a query or request written by the playbook's author may not run, or log it and return ""."""
        connection = self._get_connection(reading.spec)
        if reason := self._get_denial_reason(connection):
            return reason
        if self.is_dry_run:  # only a dry run can use a draft, whose database queries are not published yet
            query_denial_reason = self._get_query_denial_reason(reading.provider, reading.call)
            if query_denial_reason:
                return query_denial_reason
        title = f"Read the state for “{reading.spec['name']}”"
        record_check_request(connection, by=self.requester, title=title, call=reading.call)
        return ""

    def _authorise_directed_read(self, reading: PartReading) -> None:
        if not may_query(self.requester, self._get_connection(reading.spec)):
            reading.skip_reason = NOT_PERMITTED_MESSAGE
            reading.skips_preview = True

    def _get_denial_reason(self, subject: Connection | Environment) -> str:
        if not may_query(self.requester, subject):
            return NOT_PERMITTED_MESSAGE
        return "" if self.runs_custom_reads else NOT_STARTED_MESSAGE

    def _get_query_denial_reason(self, provider: Provider, call: ActionCall) -> str:
        return get_query_denial_reason(self.environment, provider, call, by=self.requester)

    def _get_connection(self, spec: StepSpec) -> Connection:
        return Connection.objects.get(pk=spec["connection"]["id"], organisation_id=self.environment.organisation_id)


def find_steps_with_custom_inputs(definition: Definition, inputs: Mapping[str, object]) -> frozenset[str]:
    """Return the names of the steps that use a free-form input whose value differs from the playbook's default."""
    placeholders = {f"inputs.{spec.name}" for spec in definition.inputs if _is_custom(spec, inputs.get(spec.name))}
    step_names = set()
    for step in definition.steps:
        used_placeholders = iter_nested_names(asdict(step) | {"name": ""})  # the name is not sent
        if any(name in placeholders for name in used_placeholders):
            step_names.add(step.name)
    return frozenset(step_names)


def _is_custom(spec: Input, value: object) -> bool:
    default = list(spec.default) if isinstance(spec.default, tuple) else spec.default
    return bool(value) and value != default and spec.kind not in ENUMERATED_INPUT_KINDS


def _is_directed_by_parameters(reading: PartReading) -> bool:
    """Return True if the parameters select something other than a release, such as a flag or a key prefix."""
    return bool(reading.call.parameters) and not reading.spec["serves_traffic"]
