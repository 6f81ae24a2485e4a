"""Restore a flag's settings in one environment (targeting, rollout, on/off) to an earlier version.

Each LaunchDarkly audit log entry contains the flag as it was before the change. Those settings are written back with
JSON Patch, as LaunchDarkly's Terraform provider does.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial

from rollback_portal.adapters.launchdarkly import approvals, outcomes
from rollback_portal.adapters.launchdarkly.client import (
    API,
    IGNORE_CONFLICTS_QUERY,
    MAX_KEY_LENGTH,
    fetch_flag,
    format_time_suffix,
    get_environment_key,
    get_flag_path,
    get_project_key,
)
from rollback_portal.adapters.launchdarkly.variations import VariationMap
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Parameter,
    ProviderError,
    ResolvedParameters,
    ResourceKind,
    Reversibility,
    Risk,
)
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, ambiguous_outcome, dig, rejected_outcome, sanitise_text
from rollback_portal.text import join_names

RESTORE_TARGETING = Action(
    name="restore_targeting",
    title="Restore a flag's targeting",
    parameters=(
        Parameter("flag", "Flag", help="The flag key.", resource=ResourceKind.FLAG),
        Parameter(
            "version",
            "Version",
            kind="number",
            required=False,
            help="The flag's version in this environment. Defaults to the version before the latest change.",
        ),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Restore the targeting that the flag had before this step.",
    usual_seconds=3,
    timeout_seconds=30,
    settle_seconds=1,
    inverse="restore_targeting",
    reversibility=Reversibility.AUTOMATIC,
)
TARGETING_FIELDS = ("on", "fallthrough", "rules", "targets", "contextTargets", "prerequisites", "offVariation")
MAX_AUDIT_ENTRIES = 20  # one request per entry


@dataclass(frozen=True)
class FlagVersion:
    """An earlier version of a flag's settings, with a description of the change that replaced it.

    `settings` refer to the flag's current variations, unless `variations` is None because the audit log omits them.
    """

    flag: str
    version: int
    settings: Mapping[str, object]
    change_summary: str
    variations: VariationMap | None

    @property
    def refusal(self) -> str:
        if not self.variations or not self.variations.deleted:
            return ""
        return (
            f"Version {self.version} of {self.flag} served {join_names(sorted(self.variations.deleted))}, which the "
            "flag no longer has. Add a variation with the same value in LaunchDarkly, or choose another version."
        )

    @property
    def warnings(self) -> list[str]:
        return [
            f"The value of the variation {name} was edited after version {self.version}, and a restore does not undo "
            "that. Change it back in LaunchDarkly if needed."
            for name in sorted(self.variations.edited if self.variations else ())
        ]


def resolve_parameters(access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
    """Resolve the version to restore, by default the latest that differs. Raises ProviderError if there is none."""
    flag = call.parameters["flag"]
    flag_data = fetch_flag(access, flag)
    if call.parameters.get("version") is not None:
        target = _resolve_target(access, call, flag_data)
        parameters = {}
        message = f"Version {target.version} of {flag} was current until {target.change_summary}."
    else:
        target = _find_latest_different(access, flag, flag_data)
        parameters = {"version": target.version}
        message = f"{flag} will be restored to version {target.version}, from before {target.change_summary}."
    if target.refusal:
        return ResolvedParameters(refusals=[target.refusal])
    notes = [("ok", message), *(("warning", warning) for warning in target.warnings)]
    return ResolvedParameters(parameters, notes, risks=_list_position_risks(access, target, flag_data))


def _find_latest_different(access: ConnectionConfig, flag: str, flag_data: object) -> FlagVersion:
    current = _get_environment_settings(access, flag_data)
    for previous in iter_versions(access, flag, flag_data):
        if previous.refusal or _list_changed_fields(current, previous.settings):
            return previous
    raise ProviderError(f"No earlier targeting for {flag} in this environment was found in the LaunchDarkly audit log.")


def _list_position_risks(access: ConnectionConfig, target: FlagVersion, flag_data: object) -> list[str]:
    """Name the flags whose variations can only be restored by position. A boolean flag cannot lose a variation."""
    flags = {} if target.variations else {target.flag: flag_data}
    if "prerequisites" in _list_changed_fields(_get_environment_settings(access, flag_data), target.settings):
        keys = [str(dig(prerequisite, "key")) for prerequisite in dig(target.settings, "prerequisites") or ()]
        flags |= {key: fetch_flag(access, key) for key in keys}
    return [
        f"The audit log does not list the variations that {sanitise_text(key)} had at version {target.version} of "
        f"{target.flag}. If one was deleted since, the restored targeting refers to another. Check it in LaunchDarkly."
        for key, other in flags.items()
        if dig(other, "kind") != "boolean"
    ]


def observe(access: ConnectionConfig, call: ActionCall) -> Observation:
    """Report whether the flag's settings match the target version. Raises ProviderError."""
    flag = call.parameters["flag"]
    flag_data = fetch_flag(access, flag)
    target = _resolve_target(access, call, flag_data)
    current = _get_environment_settings(access, flag_data)
    identity = {"version": dig(current, "version")}
    changed_fields = _list_changed_fields(current, target.settings)
    if target.refusal:
        return Observation(ObservedState.OTHER, target.refusal, identity, as_of=datetime.now(UTC))
    if not changed_fields:
        message = " ".join([f"The targeting of {flag} matches version {target.version}.", *target.warnings])
        return Observation(ObservedState.DESIRED, message, identity, as_of=datetime.now(UTC))
    message = (
        f"{flag} is at version {identity['version']}. Differences from version {target.version}: "
        f"{', '.join(changed_fields)}."
    )
    readings = {name: sanitise_text(_strip_generated_ids(current.get(name))) for name in changed_fields}
    return Observation(ObservedState.OTHER, message, identity, readings, datetime.now(UTC))


def apply(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Restore a flag's targeting to an earlier version, in one atomic request."""
    flag = call.parameters["flag"]
    flag_data = fetch_flag(access, flag)
    target = _resolve_target(access, call, flag_data)
    if target.refusal:
        return rejected_outcome(f"{target.refusal} Nothing was sent.", needs_operator=True)
    environment = get_environment_key(access)
    current = _get_environment_settings(access, flag_data)
    changed_fields = _list_changed_fields(current, target.settings)
    if not changed_fields:
        message = f"The targeting of {flag} already matches version {target.version}. Nothing was sent."
        return Outcome(OutcomeKind.SUCCEEDED, " ".join([message, *target.warnings]))

    patch = [
        _build_patch_operation(f"/environments/{environment}/{name}", current.get(name), target.settings.get(name))
        for name in changed_fields
    ]
    body = {"comment": attempt.reason, "patch": patch}
    response = API.mutate(access, attempt, "PATCH", get_flag_path(access, flag), IGNORE_CONFLICTS_QUERY, body=body)

    operation = f"restore {flag} to version {target.version}"
    if not response.ok:
        # If LaunchDarkly requires approval, describe any open approval request. An empty kind matches all of them.
        describe_approval = partial(approvals.describe_open_request, access, flag, instruction_kind="")
        return outcomes.build_failure(
            access, response, flag, operation, f"restored to version {target.version}", describe_approval
        )
    if dig(response.json(), "key") != flag:
        return ambiguous_outcome(
            f"LaunchDarkly returned {response.status}, but the response did not include flag {flag}. "
            f"{UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    message = " ".join([f"Restored {flag} to version {target.version}.", *target.warnings])
    return Outcome(OutcomeKind.SUCCEEDED, message, response.status)


def build_inverse(call: ActionCall, baseline: Observation) -> ActionCall | None:
    """Return the call that restores the version from before `call`, or None if that is unknown or nothing changes."""
    version = baseline.identity.get("version")
    differed_from_target = baseline.state is ObservedState.OTHER
    if not differed_from_target or not isinstance(version, int):
        return None
    return ActionCall(RESTORE_TARGETING.name, {"flag": call.parameters["flag"], "version": version})


def iter_versions(access: ConnectionConfig, flag: str, flag_data: object) -> Iterator[FlagVersion]:
    """Yield the flag's earlier versions in this environment from the audit log, latest first. Raises ProviderError."""
    environment = get_environment_key(access)
    flag_key = quote_path_segment(flag, "a flag key", MAX_KEY_LENGTH)
    spec = f"proj/{get_project_key(access)}:env/{environment}:flag/{flag_key}"
    response = API.read(access, "/api/v2/auditlog", {"spec": spec, "limit": MAX_AUDIT_ENTRIES})
    entries = dig(response.json(), "items") if response.ok else None
    if not isinstance(entries, list):
        raise API.build_read_error(access, response, f"The audit log for {flag}")

    for entry in entries:
        entry_id = quote_path_segment(dig(entry, "_id"), "an audit log entry ID")
        entry_response = API.read(access, f"/api/v2/auditlog/{entry_id}")
        if not entry_response.ok:
            raise API.build_read_error(access, entry_response, f"An audit log entry for {flag}")
        previous = dig(entry_response.json(), "previousVersion")
        # An entry holds either the whole flag or only one environment's settings.
        settings = dig(previous, "environments", environment) or previous
        version = dig(settings, "version")
        if isinstance(version, int) and isinstance(dig(settings, "on"), bool):
            earlier = dig(previous, "variations")
            variations = VariationMap(earlier, dig(flag_data, "variations") or []) if earlier else None
            settings = variations.translate(settings) if variations else settings
            yield FlagVersion(flag, version, settings, _describe_change(entry), variations)


def _resolve_target(access: ConnectionConfig, call: ActionCall, flag_data: object) -> FlagVersion:
    """Return the requested version. Raises ProviderError if the audit log does not contain it."""
    flag = call.parameters["flag"]
    version = call.parameters.get("version")
    if version is None:
        raise ProviderError(
            f"The plan does not specify which version of {flag} to restore. Propose the rollback again."
        )
    for candidate in iter_versions(access, flag, flag_data):
        if candidate.version == version:
            return candidate
    raise ProviderError(f"Version {version:g} of {flag} not found in recent LaunchDarkly audit log entries.")


def _get_environment_settings(access: ConnectionConfig, flag_data: object) -> Mapping[str, object]:
    settings = dig(flag_data, "environments", get_environment_key(access))
    if not isinstance(settings, dict):
        raise ProviderError("LaunchDarkly did not return the flag's settings for this environment.")
    return settings


def _list_changed_fields(current: Mapping[str, object], previous: Mapping[str, object]) -> list[str]:
    """Return the targeting fields that differ. An empty list equals a missing field."""
    return [
        name
        for name in TARGETING_FIELDS
        if _get_comparable_value(current, name) != _get_comparable_value(previous, name)
    ]


def _get_comparable_value(settings: Mapping[str, object], name: str) -> object:
    value = settings.get(name)
    return None if value == [] else _strip_generated_ids(value)


def _strip_generated_ids(value: object) -> object:
    """Remove the IDs that LaunchDarkly regenerates for rules and clauses."""
    if isinstance(value, dict):
        return {name: _strip_generated_ids(child) for name, child in value.items() if name not in ("_id", "ref")}
    return [_strip_generated_ids(child) for child in value] if isinstance(value, list) else value


def _build_patch_operation(path: str, current: object, previous: object) -> dict[str, object]:
    """Return the JSON Patch operation that restores a field, or removes it if it was unset."""
    if isinstance(current, list):  # a list is emptied instead of removed
        return {"op": "replace", "path": path, "value": _strip_generated_ids(previous or [])}
    if previous is None:
        return {"op": "remove", "path": path}
    operation = "add" if current is None else "replace"
    return {"op": operation, "path": path, "value": _strip_generated_ids(previous)}


def _describe_change(entry: object) -> str:
    """Describe an audit log entry: actor, action and time."""
    actor = dig(entry, "member", "email") or dig(entry, "token", "name") or "someone"
    action = dig(entry, "titleVerb") or "changed the flag"
    time_suffix = format_time_suffix(dig(entry, "date"))
    return f"{sanitise_text(actor)} {sanitise_text(action)}{time_suffix}"
