"""Rules about checks: whether anybody here can answer what the playbook asks, and whether an address may be asked."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from apps.deployments.validation import PUBLIC_PORTS
from apps.playbooks.definition.catalogue import Catalogue, Question
from apps.playbooks.definition.placeholders import names_in_value
from apps.playbooks.definition.playbook import Check, CheckStep, Definition
from apps.playbooks.linter.findings import Finding, error
from rollback_portal.sdk.contract import Call
from rollback_portal.sdk.network import egress_policy


def looks(definition: Definition) -> Iterator[tuple[str, str, Check]]:
    """Yield every check of the run and of the times after it, with its path and how a sentence about it begins."""
    for at, step in enumerate(definition.steps):
        if isinstance(step, CheckStep):
            yield f"steps[{at}]", f"Step {at + 1}", step.check
    for at, stage in enumerate(definition.verification):
        for number, look in enumerate(stage.checks):
            yield f"verification[{at}].checks[{number}]", f"“{look.name}”", look.check


def checks_exist(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Every check that names a provider's question names one that some provider of that role answers."""
    known = {use for use, _ in catalogue.questions_by_use}
    for path, it, check in looks(definition):
        use, role = check.use, check.role
        if not use or use in known or not (known or catalogue.offers_by_use):
            continue
        same = sorted(one for one in known if one.startswith(f"{role}."))
        advice = f"Known for {role}: {', '.join(same)}." if same else f"No provider of {role} answers checks."
        message = f"{it} asks {use}, which no provider answers."
        yield error("unknown_check", path, message, advice)


def checks_can_be_answered(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """At least one provider takes exactly what is asked, over a window that it can tell."""
    for path, it, check in looks(definition):
        questions = catalogue.questions(check.use)
        reasons = [_why_refused(check, question) for question in questions]
        if questions and all(reasons):
            taken = ", ".join(parameter.name for parameter in questions[0].check.takes()) or "nothing"
            message = f"{it} cannot be asked: {reasons[0]}"
            yield error("wrong_check", path, message, f"{check.use} takes: {taken}.")


def counts_are_compared_within_the_run(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """Rows are counted before the first change and at the check, so the check comes after a change, within the run."""
    counting = {use for use, questions in catalogue.questions_by_use if any(one.check.counts for one in questions)}
    acts = [at for at, step in enumerate(definition.steps) if not isinstance(step, CheckStep)]
    for path, it, check in looks(definition):
        if check.use not in counting:
            continue
        if not path.startswith("steps"):
            message = f"{it} compares rows with those from before the run, which a time after it does not know."
            yield error("wrong_check", path, message, "Make it a step of the run.")
        elif not acts or int(path[6:-1]) < acts[0]:
            message = f"{it} compares rows before anything has changed."
            yield error("wrong_check", path, message, "Put it behind the steps that change something.")


def addresses_may_be_asked(definition: Definition, catalogue: Catalogue) -> Iterator[Finding]:
    """No check asks an address that is private, or that is not plainly an address. Names are looked up when asked."""
    policy = replace(egress_policy.policy_from_environment(), lookup=_nobody_looks_up)
    for path, it, check in looks(definition):
        if not check.url or any(names_in_value(check.url)):
            continue
        try:
            egress_policy.check_address(check.url, policy, public_ports=PUBLIC_PORTS)
        except egress_policy.AddressRefused as refused:
            message = f"{it} cannot be asked. {refused}"
            yield error("address_not_allowed", path, message, "Give a public https address.")


def _nobody_looks_up(host: str, seconds: float) -> Sequence[egress_policy.Address]:
    raise egress_policy.AddressUnknown(f"{host} is looked up when it is asked.")


def _why_refused(check: Check, question: Question) -> str:
    """Return the first reason as a sentence. What is filled in by a plan is judged by the plan."""
    if not any(names_in_value(check.parameters)):
        return " ".join(question.provider.check_problems(Call(check.name, check.parameters))[:1])
    known = {parameter.name: parameter for parameter in question.check.takes()}
    for name, parameter in known.items():
        value = check.parameters.get(name)
        if not any(names_in_value(value)) and (problem := parameter.problem(value)):
            return problem
    stranger = next((name for name in check.parameters if name not in known), "")
    return f"{question.check.title} has no parameter “{stranger}”." if stranger else ""
