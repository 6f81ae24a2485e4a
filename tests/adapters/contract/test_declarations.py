"""Consistency of each provider's declarations, on which forms and plans depend."""

import pytest

from apps.providers import registry
from apps.providers.api.provider_schemas import ProviderResponse
from rollback_portal.sdk.contract import Provider, Reversibility, Risk

each_provider = pytest.mark.parametrize("slug", registry.BUILT_IN_PROVIDERS)
PARAMETER_KINDS = {"text", "list", "number", "yes_no", "time", "json", "choice"}
FIELD_KINDS = {"text", "url", "email", "number", "json", "lines", "choice"}


@pytest.fixture
def provider(slug: str) -> Provider:
    """The provider under test."""
    return registry.get_provider(slug)


@each_provider
def test_action_is_automatically_reversible_only_with_inverse(provider: Provider) -> None:
    for action in provider.actions:
        assert (action.reversibility is Reversibility.AUTOMATIC) is bool(action.inverse), action.name
        if action.inverse:
            provider.action(action.inverse)
        assert action.undo.strip().endswith("."), action.name
        assert 0 < action.usual_seconds <= action.timeout_seconds, action.name
        assert not action.parts_of or action.parts_of in {parameter.name for parameter in action.parameters}


@each_provider
def test_destructive_actions_have_preview_and_no_automatic_undo(provider: Provider) -> None:
    destructive = [action for action in provider.actions if action.risk is Risk.DESTRUCTIVE]
    for action in destructive:
        assert action.reversibility is not Reversibility.AUTOMATIC, action.name
    if destructive:
        assert type(provider).preview_data_loss is not Provider.preview_data_loss
        assert provider.support, "a provider with destructive actions needs a support link"


@each_provider
def test_names_are_unique_and_kinds_are_known(provider: Provider) -> None:
    names = [declaration.name for declaration in (*provider.actions, *provider.checks)]
    assert len(names) == len(set(names))
    fields = [declaration.name for declaration in (*provider.settings, *provider.credentials)]
    assert len(fields) == len(set(fields))
    assert {declaration.kind for declaration in (*provider.settings, *provider.credentials)} <= FIELD_KINDS
    for parameters in (
        *(declaration.parameters for declaration in provider.actions),
        *(declaration.list_parameters() for declaration in provider.checks),
    ):
        assert {declaration.kind for declaration in parameters} <= PARAMETER_KINDS
        assert len({declaration.name for declaration in parameters}) == len(parameters)
        assert all(bool(declaration.choices) is (declaration.kind == "choice") for declaration in parameters)


@each_provider
def test_provider_with_checks_implements_examine(provider: Provider) -> None:
    assert bool(provider.checks) is (type(provider).run_check is not Provider.run_check)
    for check in provider.checks:
        # Only a metric check may declare a resolution.
        assert bool(check.resolution_seconds) <= check.is_metric, check.name


@each_provider
def test_json_includes_every_action_and_check(provider: Provider) -> None:
    payload = ProviderResponse.from_provider(provider).model_dump()
    assert [action["name"] for action in payload["actions"]] == [action.name for action in provider.actions]
    assert [check["name"] for check in payload["checks"]] == [check.name for check in provider.checks]
    assert all(action["reversibility"] in set(Reversibility) and action["undo"] for action in payload["actions"])
