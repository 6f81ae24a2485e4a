"""Shares the proposals, approvals and finished runs that several tests start from."""

import functools
from dataclasses import fields

from tests.db_snapshots import shared_rows
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.fleet import Fleet
from tests.simulators.accounts import Vercel


def shared_setup(build):
    """Like `@shared_rows()`, for a function whose first argument is a `Scenario` or a `Fleet`.

    The function gets a copy of that argument, so it must return new objects instead of assigning them to it.
    """

    @shared_rows()
    def build_from_fields(is_fleet, *values):
        scenario_class = Fleet if is_fleet else Scenario
        field_count = len(fields(scenario_class))
        return build(scenario_class(*values[:field_count]), *values[field_count:])

    @functools.wraps(build)
    def wrapper(*args, **kwargs):
        scenario, *others = (*args, *kwargs.values())
        values = [getattr(scenario, field.name) for field in fields(scenario)]
        return build_from_fields(isinstance(scenario, Fleet), *values, *others)

    return wrapper


@shared_setup
def create_approved_run(scenario, playbook=ONLY_HOSTING):
    return scenario.approve(scenario.propose(playbook))


def finish_hosting_rollback(scenario, rollback):
    """Run an approved plan whose only change is to roll Vercel back to the good release."""
    rollback = _run_to_success(scenario, rollback)
    if not scenario.outside.effects("vercel"):  # the rows were restored, so the simulator has not seen the request
        assert Vercel(scenario.outside).rollback(scenario.good.reference).status == 201
        scenario.outside.advance(2)
    return rollback


@shared_setup
def _run_to_success(scenario, rollback):
    assert scenario.run(rollback).state == "succeeded"
    return rollback
