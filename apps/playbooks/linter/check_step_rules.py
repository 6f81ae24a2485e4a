"""Lint rules for check steps: a provider must support the check, and its URL must be allowed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from apps.deployments.validation import PUBLIC_PORTS
from apps.playbooks.definition.catalogue import Catalogue, ProviderCheck
from apps.playbooks.definition.labelled_text import LabelledText, format_message, with_labels
from apps.playbooks.definition.placeholders import iter_nested_names
from apps.playbooks.definition.playbook import Check, CheckStep, Definition
from apps.playbooks.linter.findings import Finding, error
from rollback_portal.sdk.aliases import match_keys
from rollback_portal.sdk.contract import ActionCall
from rollback_portal.sdk.network import egress_policy


def iter_checks(definition: Definition) -> Iterator[tuple[str, str, Check]]:
    """Yield `(path, subject, check)` for every step and verification check. `subject` opens a finding's message."""
    for index, step in enumerate(definition.steps):
        if isinstance(step, CheckStep):
            yield f"steps[{index}]", f"Step {index + 1}", step.check
    for index, stage in enumerate(definition.verification):
        for check_index, check_step in enumerate(stage.checks):
            yield f"verification[{index}].checks[{check_index}]", f"“{check_step.name}”", check_step.check


def check_provider_checks_exist(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report checks whose `use` value (“<connection role>.<check>”) no provider implements."""
    known_uses = {use for use, _ in catalogue.checks_by_use}
    if not known_uses and not catalogue.actions_by_use:
        return  # an empty catalogue gives nothing to validate against
    for path, subject, check in iter_checks(definition):
        use = check.use
        role = check.role
        if not use or catalogue.get_checks(use):
            continue
        role_checks = sorted(known_use for known_use in known_uses if known_use.startswith(f"{role}."))
        advice = (
            f"Available {role} checks: {', '.join(role_checks)}."
            if role_checks
            else f"No {role} provider supports checks."
        )
        message = f"{subject} uses unknown check {use}."
        yield error("unknown_check", path, message, advice)


def check_provider_parameters(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report checks whose parameters or time window no provider accepts."""
    for path, subject, check in iter_checks(definition):
        provider_checks = catalogue.get_checks(check.use)  # one for each provider that implements the check
        reasons = [_get_parameter_error(check, provider_check) for provider_check in provider_checks]
        if provider_checks and all(reasons):  # every provider rejects it, so report the first as an example
            parameters = provider_checks[0].check.list_parameters()
            accepted_names = ", ".join(parameter.name for parameter in parameters) or "none"
            message = format_message("{} has invalid parameters: {}", subject, reasons[0])
            yield error("wrong_check", path, message, LabelledText(f"Parameters of {check.use}: {accepted_names}.", ""))


def _get_row_count_check_ids(catalogue: Catalogue) -> set[str]:
    """Return the IDs (“<connection role>.<check>”) of the checks that count rows."""
    check_ids = set()
    for check_id, provider_checks in catalogue.checks_by_use:
        if any(provider_check.check.counts for provider_check in provider_checks):
            check_ids.add(check_id)
    return check_ids


def check_row_count_position(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report row count checks that have no baseline to compare with.

    The baseline is taken just before the first step that makes a change, and is available until the last step ends.
    """
    row_count_check_ids = _get_row_count_check_ids(catalogue)
    change_indexes = [index for index, step in enumerate(definition.steps) if not isinstance(step, CheckStep)]

    for path, subject, check in iter_checks(definition):
        if check.use not in row_count_check_ids:
            continue
        if not path.startswith("steps"):  # it is in a verification stage, which follows the run
            message = f"{subject} compares row counts with a baseline that is not available after the run."
            yield error("wrong_check", path, message, "Move this check to the steps of the run.")
            continue
        step_index = int(path.removeprefix("steps[").removesuffix("]"))
        if not change_indexes or step_index < change_indexes[0]:
            message = f"{subject} compares row counts before any change is made."
            yield error("wrong_check", path, message, "Move this check after the steps that make changes.")


def check_urls_allowed(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Report check URLs that are private or malformed (SSRF protection). DNS names are resolved at run time only."""
    policy = replace(egress_policy.get_environment_policy(), lookup=_refuse_dns_lookup)
    for path, subject, check in iter_checks(definition):
        if not check.url:
            continue
        has_placeholders = any(iter_nested_names(check.url))
        if has_placeholders:  # the final URL is not known yet
            continue
        try:
            egress_policy.validate_url(check.url, policy, public_ports=PUBLIC_PORTS)
        except egress_policy.AddressNotAllowedError as exc:
            message = f"{subject} uses a URL that is not allowed. {exc}"
            yield error("address_not_allowed", path, message, "Use a public HTTPS URL.")


def _refuse_dns_lookup(host: str, seconds: float) -> Sequence[egress_policy.IPAddress]:
    raise egress_policy.UnknownHostError(f"{host} is resolved at run time.")


def _get_parameter_error(check: Check, provider_check: ProviderCheck) -> str:
    """Return the first parameter error, or "". Values with placeholders are validated later, when planning."""
    has_placeholders = any(iter_nested_names(check.parameters))
    if not has_placeholders:
        errors = provider_check.provider.validate_check(ActionCall(check.name, check.parameters))
        if not errors:
            return ""
        return LabelledText(errors[0], with_labels(_get_literal_parameter_error(check, provider_check)) or errors[0])
    return _get_literal_parameter_error(check, provider_check)  # the provider cannot validate an incomplete call


def _get_literal_parameter_error(check: Check, provider_check: ProviderCheck) -> str:
    """Return the error for the first invalid or unknown parameter, or "". Values with placeholders are skipped."""
    declared = {parameter.name: parameter for parameter in provider_check.check.list_parameters()}
    values = match_keys(check.parameters, declared)
    for name, parameter in declared.items():
        value = values.get(name)
        value_has_placeholders = any(iter_nested_names(value))
        if value_has_placeholders:
            continue
        if problem := parameter.get_error(value):
            return LabelledText(problem, replace(parameter, name=parameter.title).get_error(value))
    unknown_name = next((name for name in values if name not in declared), "")
    return f"{provider_check.check.title} has no parameter “{unknown_name}”." if unknown_name else ""
