"""Changes which environments may use a runner. Allowing another one is a widening, which a second person approves.

An environment that starts to match a pattern later, because it is new, renamed or restored, is a widening too. The
exception is setup: each pattern admits the first new environment that uses it, if that is of the expected kind.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from uuid import UUID

from apps.accounts.dual_control import SensitiveChange, request_second_approval
from apps.accounts.models import Organisation
from apps.accounts.permission_codes import APPROVE
from apps.accounts.permissions import Actor
from apps.core.exceptions import InvalidInputError
from apps.providers import events, runner_environments
from apps.providers.models import Connection, Runner
from apps.providers.runner_environments import EnvironmentRef, is_allowed, is_covered, resolve_patterns
from apps.timeline.audit_log import record_event

WIDEN_ACTION = "runner.environments"
ALLOWLIST_FIELDS = ("environments", "environment_ids", "unused_patterns")


def lock_runner(runner: Runner) -> Runner:
    """Return the runner, locked. Its organisation is locked first, as in a change to an environment or a connection."""
    Organisation.objects.select_for_update(no_key=True).get(pk=runner.organisation_id)
    return Runner.objects.select_for_update(no_key=True).get(pk=runner.pk)


def _list_added_environments(
    runner: Runner, patterns: Sequence[str], candidates: Sequence[EnvironmentRef]
) -> list[EnvironmentRef]:
    """Return the environments that cannot use the runner yet, and that a new pattern or an exact name asks to add."""
    new_patterns = [pattern for pattern in patterns if pattern not in runner.environments]
    # An exact name looks like "shop/staging", as opposed to "shop/*" or "staging".
    exact_names = [pattern for pattern in patterns if "/" in pattern and not pattern.endswith("*")]
    matches = resolve_patterns([*new_patterns, *exact_names], candidates)
    return [environment for environment in matches if not is_allowed(runner, environment)]


def _replace_patterns(runner: Runner, patterns: Sequence[str], candidates: Sequence[EnvironmentRef]) -> None:
    """Set the runner's name patterns, and revoke access for the environments that no longer match them."""
    runner.environment_ids = [
        environment.id for environment in candidates if _stays_allowed(runner, environment, patterns)
    ]
    runner.environments = list(patterns)
    runner.unused_patterns = [pattern for pattern in runner.unused_patterns if pattern in patterns]


def set_patterns(runner: Runner, patterns: Sequence[str], *, by: Actor) -> None:
    """Replace the environment patterns, such as "shop/*", of a new or locked runner, without saving it.

    Removals apply at once. Additions may have to wait for a second user's approval.
    """
    old_patterns = runner.environments
    candidates = runner_environments.list_environments(runner.organisation)
    added_environments = _list_added_environments(runner, patterns, candidates)
    added_patterns = [pattern for pattern in patterns if not is_covered(pattern, old_patterns)]

    awaits_approval = False
    if added_patterns or added_environments:
        awaits_approval = _request_widening(runner, added_patterns, added_environments, by)

    if awaits_approval:
        # Until approval, leave out the additions and keep the old patterns that they would replace.
        # For example, "shop/staging" stays until "shop/*" is approved.
        retained_patterns = [pattern for pattern in old_patterns if is_covered(pattern, patterns)]
        interim_patterns = {*patterns, *retained_patterns} - set(added_patterns)
        _replace_patterns(runner, sorted(interim_patterns), candidates)
    else:
        _replace_patterns(runner, patterns, candidates)
        widen(runner, added_patterns, [environment.id for environment in added_environments])


def _stays_allowed(runner: Runner, environment: EnvironmentRef, patterns: Sequence[str]) -> bool:
    """Return whether the environment is allowed now, and still will be once `patterns` replace the runner's."""
    if not is_allowed(runner, environment):
        return False
    if any(environment.matches(pattern) for pattern in patterns):
        return True
    # `has_matched` also considers former names, so a renamed environment stays allowed by its original pattern.
    unchanged_patterns = [pattern for pattern in patterns if pattern in runner.environments]
    return any(environment.has_matched(pattern) for pattern in unchanged_patterns)


def widen(runner: Runner, patterns: Collection[str], environment_ids: Collection[UUID]) -> None:
    """Add approved patterns and environments to a locked runner, without saving it."""
    runner.unused_patterns = sorted({*runner.unused_patterns, *patterns})
    runner.environments = sorted({*runner.environments, *patterns})
    runner.environment_ids = sorted({*runner.environment_ids, *environment_ids})


def record_new_environments(runner: Runner, previous_ids: Collection[UUID], *, by: Actor) -> None:
    """Record an audit event if the runner allows environments other than `previous_ids`."""
    added_ids = set(runner.environment_ids) - set(previous_ids)
    if not added_ids:
        return
    candidates = runner_environments.list_environments(runner.organisation)
    names = ", ".join(str(environment) for environment in candidates if environment.id in added_ids)
    record_event(events.RUNNER_CHANGED, runner, by=by, name=runner.name, changes=f"allowed in {names}")


def authorise_assignment(
    connection: Connection, environment: EnvironmentRef, *, by: Actor, field: str, is_new: bool = False
) -> None:
    """Allow the environment to use the connection's runner, or raise InvalidInputError. Call it in a transaction.

    The environment must match one of the runner's name patterns. After the runner's initial setup, a second user must
    also approve. An environment that is being created (`is_new`) may be accepted while that approval is pending, but
    the runner rejects its jobs until then.
    """
    if connection.runner is None:
        return
    runner = lock_runner(connection.runner)
    matching_patterns = [pattern for pattern in runner.environments if environment.matches(pattern)]
    if not is_allowed(runner, environment):
        if not matching_patterns:
            raise _build_denial(runner_environments.get_denial(runner, environment), field)
        awaits_approval = False
        if not _is_setup(runner, environment):
            awaits_approval = _request_widening(runner, patterns=[], added_environments=[environment], by=by)
        if awaits_approval:
            _validate_pending_assignment(runner, environment, matching_patterns, field=field, is_new=is_new)
            return
    _allow_environment(runner, environment, matching_patterns, by)


def _allow_environment(
    runner: Runner, environment: EnvironmentRef, matching_patterns: Sequence[str], by: Actor
) -> None:
    """Add the environment to the locked runner's allowlist, save it and record the change."""
    previous_ids = runner.environment_ids
    widen(runner, patterns=[], environment_ids=[environment.id])
    # Only the first environment to use a pattern may skip approval, so mark these patterns as used.
    runner.unused_patterns = [pattern for pattern in runner.unused_patterns if pattern not in matching_patterns]
    runner.save(update_fields=ALLOWLIST_FIELDS)
    record_new_environments(runner, previous_ids, by=by)


def _validate_pending_assignment(
    runner: Runner, environment: EnvironmentRef, matching_patterns: Sequence[str], *, field: str, is_new: bool
) -> None:
    """Raise InvalidInputError unless the environment may be assigned the runner before a second user approves that.

    Only an environment that is being created (`is_new`) may, because it cannot be approved before it exists.
    """
    if not is_new:
        raise _build_denial(runner_environments.get_denial(runner, environment), field)
    # A non-production environment that matches only by name may have taken a name that was meant for production.
    is_whole_service_listed = any(pattern.endswith("*") for pattern in matching_patterns)  # as in "shop/*"
    if environment.is_production or is_whole_service_listed:
        return
    raise _build_denial(
        f"Allowing the runner “{runner}” in {environment} needs a second user's approval. Create the "
        f"environment without this connection, then save the runner with “{environment}” among its "
        "environments.",
        field,
    )


def authorise_assignments(connection: Connection, *, by: Actor) -> None:
    """Call `authorise_assignment` for each environment that uses the connection."""
    for environment in runner_environments.list_assignments(connection):
        authorise_assignment(connection, environment, by=by, field="runner")


def list_unapproved_matches(runner: Runner) -> list[EnvironmentRef]:
    """Return the active environments that match the runner's patterns and would need approval to use it.

    Environments that are part of the runner's initial setup need none.
    """
    candidates = runner_environments.list_environments(runner.organisation)
    return [
        environment
        for environment in resolve_patterns(runner.environments, candidates)
        if not is_allowed(runner, environment) and not _is_setup(runner, environment)
    ]


def _is_setup(runner: Runner, environment: EnvironmentRef) -> bool:
    """Return whether the environment is part of the runner's initial setup, and so needs no approval to use it.

    Each approved name pattern, such as "shop/*", exempts only the first new environment that uses it.
    """
    # Renaming an environment to match a pattern must not bypass approval.
    was_renamed = bool(environment.former_names or environment.former_services)
    predates_runner = environment.created_at < runner.created_at
    if was_renamed or predates_runner:
        return False
    patterns = [pattern for pattern in runner.unused_patterns if environment.matches(pattern)]
    if not patterns:
        return False
    if environment.is_production:
        return True

    # Any other environment must be named after its kind, such as "staging", and not use a pattern meant for production.
    matching_environments = resolve_patterns(patterns, runner_environments.list_environments(runner.organisation))
    patterns_cover_production = any(other.is_production for other in matching_environments)
    return environment.name == environment.kind and not patterns_cover_production


def _request_widening(
    runner: Runner, patterns: Sequence[str], added_environments: Sequence[EnvironmentRef], by: Actor
) -> bool:
    """Ask a second user to allow the runner in more environments, and return True if that approval is now pending.

    The request stores environment IDs, so a later rename cannot extend it.
    """
    if runner.enrolled_at is None:  # no approval is needed before the runner enrols
        return False
    environment_labels = [f"{environment} ({environment.kind})" for environment in added_environments]
    # A pattern such as "shop/staging" may be the name of an added environment, which must not be listed twice.
    environment_names = {str(environment) for environment in added_environments}
    other_patterns = [pattern for pattern in patterns if pattern not in environment_names]
    additions = ", ".join(environment_labels + other_patterns)

    arguments: dict[str, object] = {
        "runner": str(runner.pk),
        "added": list(patterns),
        "environment_ids": [str(environment.id) for environment in added_environments],
    }
    change = SensitiveChange(
        action=WIDEN_ACTION,
        subject=runner,
        title=f"Allow the runner “{runner}” in more environments",
        arguments=arguments,
        affected_permissions=frozenset({APPROVE}),
        detail=f"Rollbacks in these environments could then run its jobs: {additions}.",
    )
    pending_change = request_second_approval(change, by=by)
    return pending_change is not None


def _build_denial(message: str, field: str) -> InvalidInputError:
    return InvalidInputError(message, code="environment_not_allowed", field=field)
