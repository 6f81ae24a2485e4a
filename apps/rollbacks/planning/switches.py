"""Takes a proposal's target and kind from the releases that its steps send, before anything is assessed."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace

from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Deployment, Environment
from apps.playbooks.definition import (
    ActionStep,
    Definition,
    PlaybookKind,
    iter_nested_names,
    refers_to_target,
    restores_release,
    starts_service,
    substitute,
)
from apps.releases.targets import get_by_identifier
from apps.releases.tracking import fetch_host_report, is_ahead_of
from apps.rollbacks.planning.applicable_steps import predict_steps
from apps.rollbacks.planning.effects import list_switches, selects_target, switches_release
from apps.rollbacks.planning.new_releases import RESTORING_ACTIONS, was_live
from apps.rollbacks.planning.planner import SERVICE_START_REFUSAL, select_steps
from apps.rollbacks.planning.proposal_input import ProposalInput, Switch, build_placeholder_values
from apps.rollbacks.planning.restore_steps import AUTOMATIC_REFUSAL
from apps.rollbacks.planning.reviewed_steps import get_names
from rollback_portal.sdk.shared.hosting.actions import DEPLOYMENT

SELECTED_TARGET = "{target.reference}"
REPLACED_RELEASE = re.compile(r"\{(previous|release)\.\w+\}")


def follow_switches(proposal_input: ProposalInput, *, query_host: bool = True) -> ProposalInput:
    """Return the input with the release that its steps switch to as the target. Call it once the inputs are set.

    A switch back to an earlier release makes the run a rollback, whatever the playbook's kind. Raises
    `InvalidInputError` if the host has no such release, or if it is not the selected one. With `query_host`, this must
    run outside a transaction.
    """
    if _may_send_other_release(proposal_input.definition):
        proposal_input = _retarget(proposal_input, query_host=query_host)
    if proposal_input.purpose.deploys_fix and _goes_back(proposal_input, query_host=query_host):
        proposal_input = replace(
            proposal_input, definition=replace(proposal_input.definition, kind=PlaybookKind.ROLLBACK)
        )
    environment, target = proposal_input.environment, proposal_input.target
    is_replay = proposal_input.previous not in (environment.live, environment.desired)  # a past incident's dry run
    if proposal_input.purpose.is_backward and target != proposal_input.previous and not is_replay:
        return replace(proposal_input, previous=environment.rollback_source(target))
    return proposal_input


def predict_automatic_refusal(
    definition: Definition, environment: Environment, target: Deployment | None, previous: Deployment | None
) -> str:
    """Return why planning would refuse an automatic run's switches with the default inputs, or "". No provider call."""
    if restores_release(definition) and restores_release(predict_steps(definition, environment, previous, ())):
        return AUTOMATIC_REFUSAL
    if starts_service(definition):
        return SERVICE_START_REFUSAL
    if not _may_send_other_release(definition):
        return ""
    definition = predict_steps(definition, environment, previous, ())
    values: dict[str, object] = {**get_names(environment)}
    values |= {f"inputs.{spec.name}": spec.default for spec in definition.inputs}
    for prefix, deployment in (("release", previous), ("previous", previous), ("target", target or previous)):
        values |= {f"{prefix}.{name}": getattr(deployment, name, None) for name in ("reference", "version", "commit")}
    names = _list_names(definition, environment, values)
    if names is None:
        return "The playbook may switch to another release than the target, and a person must then propose it."
    switches = _identify(names, definition, environment, target or previous, previous, query_host=False)
    is_target = all(target and switch.deployment == target for switch in switches)
    return "" if is_target else _describe_automatic_refusal(switches)


def _describe_automatic_refusal(switches: tuple[Switch, ...]) -> str:
    sent = " and ".join(switch.label for switch in switches)
    return f"The playbook switches to {sent}, whatever the target, so a person must propose it."


def _may_send_other_release(definition: Definition) -> bool:
    """Conditions can omit a switch, so the rebuilds before it count too."""
    rebuilds = [step for step in _list_restoring_steps(definition) if not _rebuilds_replaced(step)]
    return any(_get_template(step) != SELECTED_TARGET for step in _list_sending_steps(definition) + rebuilds)


def _retarget(proposal_input: ProposalInput, *, query_host: bool) -> ProposalInput:
    environment = proposal_input.environment
    definition, names = _list_sent_names(proposal_input)
    if names is None:
        is_selected = selects_target(proposal_input.definition, environment)
        return proposal_input if is_selected else replace(proposal_input, has_target=False)
    switches = _identify(
        names, definition, environment, proposal_input.target, proposal_input.previous, query_host=query_host
    )
    releases = {switch.deployment for switch in switches}
    selected = proposal_input.target if proposal_input.target != proposal_input.previous else None
    selected = selected if proposal_input.has_target else None
    if not switches or (selected and releases == {selected}):
        return proposal_input

    if proposal_input.automatic:  # a pre-approval covers only the target that the portal chooses
        raise ApplicationError(_describe_automatic_refusal(switches), code="target_differs")
    if selected and selected not in releases and list_switches(definition):  # beside a rebuild, other steps need it
        sent = " and ".join(switch.label for switch in switches)
        raise InvalidInputError(
            f"The playbook switches to {sent}, and not to {selected.version}. Nothing was changed. Omit the target, "
            "select the release that it switches to, or use another playbook.",
            code="target_differs",
            field="target",
        )
    if len(releases) == 1 and selected is None and (release := switches[0].deployment):
        retargeted = _set_target(proposal_input, release)
    else:
        retargeted = _drop_target(proposal_input, switches, selected)
    if _list_sent_names(retargeted)[1] != names:
        raise _build_playbook_error("The playbook's conditions select another switch for the release that it sends.")
    return retargeted


def _set_target(proposal_input: ProposalInput, release: Deployment) -> ProposalInput:
    environment, previous = proposal_input.environment, proposal_input.previous
    if release == previous and proposal_input.purpose.is_backward:  # a roll-forward to it unblocks releases
        previous = environment.rollback_source(release) if release == environment.live else release
        if release == previous and not (proposal_input.restore_database or restores_release(proposal_input.definition)):
            raise _build_playbook_error(f"The playbook switches to {release.version}, which is already live.")
    return replace(proposal_input, target=release, previous=previous, has_target=True)


def _drop_target(
    proposal_input: ProposalInput, switches: tuple[Switch, ...], selected: Deployment | None
) -> ProposalInput:
    """Let the replaced release stand in for a target, as it does in a plan that switches nothing."""
    if proposal_input.previous is None or (selected is None and refers_to_target(proposal_input.definition)):
        raise _build_playbook_error("The playbook needs a target, but its steps do not switch to one known release.")
    return replace(
        proposal_input,
        target=proposal_input.previous,
        has_target=True,
        selected_target=selected,
        untargeted_switches=switches,
    )


def _build_playbook_error(problem: str) -> InvalidInputError:
    return InvalidInputError(
        f"{problem} Nothing was changed. Correct its steps or inputs, or use another playbook.", field="playbook"
    )


def _list_restoring_steps(definition: Definition) -> list[ActionStep]:
    """Return the steps that rebuild a release or restore its commit, except for builds that never go live."""
    actions = [step for step in definition.steps if isinstance(step, ActionStep)]
    is_promoted = any(step.action == "promote_build" for step in actions)
    restoring = [step for step in actions if step.action in RESTORING_ACTIONS]
    return [step for step in restoring if is_promoted or step.parameters.get("until") != "built"]


def _list_sending_steps(definition: Definition) -> list[ActionStep]:
    """Return the switches, and any rebuild that goes live in their place."""
    switches = list_switches(definition)
    if not switches:
        return [step for step in _list_restoring_steps(definition) if not _rebuilds_replaced(step)]
    later_steps = definition.steps[definition.steps.index(switches[-1]) + 1 :]
    return switches + _list_restoring_steps(replace(definition, steps=later_steps))


def _rebuilds_replaced(step: ActionStep) -> bool:
    return step.action in RESTORING_ACTIONS and bool(REPLACED_RELEASE.fullmatch(_get_template(step)))


def _get_template(step: ActionStep) -> str:
    if template := step.parameters.get(DEPLOYMENT.name):
        return str(template)
    if any(name.startswith("target.") for name in iter_nested_names(step.parameters.get("commit") or step.parameters)):
        return SELECTED_TARGET  # by its commit, or by a parameter of a plugin's action
    return str(step.parameters.get("commit", ""))


def _list_sent_names(proposal_input: ProposalInput) -> tuple[Definition, list[Switch] | None]:
    """Return the playbook with only its applicable steps, and the result of `_list_names` for them."""
    values = build_placeholder_values(proposal_input)
    definition = select_steps(proposal_input, values).definition
    known_values = values | dict.fromkeys(proposal_input.unknown_names)
    return definition, _list_names(definition, proposal_input.environment, known_values)


def _list_names(definition: Definition, environment: Environment, values: Mapping[str, object]) -> list[Switch] | None:
    """Return the distinct releases as the steps name them, still unidentified, or None if a value is not known yet."""
    templates = {_get_template(step): "commit" in step.parameters for step in _list_sending_steps(definition)}
    if templates and not list_switches(definition) and switches_release(definition, environment):
        templates = {SELECTED_TARGET: False} | templates  # a manual step or a workflow sends it
    if any(values.get(name) is None for name in iter_nested_names(list(templates))):
        return None
    names = {str(substitute(template, values)).strip(): is_commit for template, is_commit in templates.items()}
    return [Switch(name, None, is_commit) for name, is_commit in names.items()]


def _identify(
    names: list[Switch],
    definition: Definition,
    environment: Environment,
    target: Deployment | None,
    previous: Deployment | None,
    *,
    query_host: bool,
) -> tuple[Switch, ...]:
    """Find each name's deployment. Without a traffic switch, leave out a rebuild of the release that is replaced."""
    switches = []
    for switch in names:  # the host cannot say whether a commit exists, because it may never have been deployed
        release = _find_release(environment, target, switch.name, query_host=query_host and not switch.is_commit)
        is_replaced = release and (release == previous or (release != target and release.has_same_release(previous)))
        if list_switches(definition) or not is_replaced:
            switches.append(replace(switch, deployment=release))
    return tuple(switches)


def _find_release(
    environment: Environment, target: Deployment | None, name: str, *, query_host: bool
) -> Deployment | None:
    """Return the deployment that the host will take `name` for, or None if that cannot be determined."""
    if not name:
        return None
    if target and name == target.reference:
        return target
    if deployment := environment.deployments.exclude(confirmed=False).filter(reference=name).first():
        return deployment
    report = fetch_host_report(environment) if query_host else None
    hosted = next((row for row in report.deployments.values() if name in row.references), None) if report else None
    if target and hosted is None and name in (target.version, target.commit):
        return target
    try:
        deployment = get_by_identifier(environment, hosted.reference if hosted else name, query_host=query_host)
    except InvalidInputError as error:
        if report and not report.problem and error.code == "unknown_reference":
            raise _build_unknown_error(environment, name, report.host) from None
        return None
    # One release's version can be another's ID, as with revision numbers.
    return None if report and hosted and report.find(deployment) != hosted else deployment


def _build_unknown_error(environment: Environment, name: str, host: str) -> InvalidInputError:
    return InvalidInputError(
        f"The playbook switches to “{name}”, but neither {host} nor the portal lists that release for {environment}. "
        "Nothing was changed. Correct the step or its input, or register the deployment.",
        code="unknown_reference",
        field="playbook",
    )


def _goes_back(proposal_input: ProposalInput, *, query_host: bool) -> bool:
    """Return whether the steps switch to a release that has run before, and is older than the one that is replaced."""
    release, previous = proposal_input.assessed_release, proposal_input.previous
    if release is None or previous is None or not is_ahead_of(previous, release):
        return False
    if not was_live(release, str(proposal_input.requester.pk), query_host=query_host):
        return False
    definition = select_steps(proposal_input).definition
    return switches_release(definition, proposal_input.environment) or bool(_list_sending_steps(definition))
