"""Provider registry: lookup by slug and completeness of provider metadata."""

from functools import cache
from importlib.metadata import EntryPoint
from pathlib import Path

import pytest

from apps.portal.monitoring import doctor
from apps.providers import registry
from rollback_portal import adapters
from rollback_portal.adapters.slack.provider import Slack
from rollback_portal.sdk.capabilities.hosting import SupportsHosting
from rollback_portal.sdk.contract import Provider

ROOT = Path(adapters.__file__).parent


def test_builtin_providers_are_registered() -> None:
    assert [provider.slug for provider in registry.list_providers()] == list(registry.BUILT_IN_PROVIDERS)
    assert registry.get_provider("vercel") is registry.get_provider("vercel")


def test_unknown_slug_raises() -> None:
    with pytest.raises(registry.UnknownProviderError):
        registry.get_provider("teletype")


@pytest.fixture
def entry_points(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """The installed plugins, as a mapping from slug to entry point target."""
    targets: dict[str, str] = {}
    monkeypatch.setattr(
        registry, "entry_points", lambda group: [EntryPoint(slug, target, group) for slug, target in targets.items()]
    )
    # Use fresh caches, so that the test's plugins do not leak into other tests.
    monkeypatch.setattr(registry, "load_plugins", cache(registry.load_plugins.__wrapped__))
    monkeypatch.setattr(registry, "get_provider", cache(registry.get_provider.__wrapped__))
    return targets


def test_plugin_is_loaded_from_its_entry_point(entry_points: dict[str, str]) -> None:
    entry_points["guest"] = f"{__name__}:Guest"
    assert registry.get_provider("guest").slug == "guest"
    assert [provider.slug for provider in registry.list_providers()] == [*registry.BUILT_IN_PROVIDERS, "guest"]


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("target", "error_type"),
    [
        ("missing_package:Broken", "ModuleNotFoundError"),
        (f"{__name__}:Missing", "AttributeError"),
        (f"{__name__}:Provider", "TypeError"),  # abstract
        (f"{__name__}:Guest", "TypeError"),  # has another slug
        ("builtins:dict", "TypeError"),
    ],
)
def test_broken_plugin_is_skipped_and_reported(entry_points: dict[str, str], target: str, error_type: str) -> None:
    entry_points.update(broken=target, guest=f"{__name__}:Guest")

    assert [provider.slug for provider in registry.list_providers()] == [*registry.BUILT_IN_PROVIDERS, "guest"]
    with pytest.raises(registry.UnknownProviderError):
        registry.get_provider("broken")
    (finding,) = [finding for finding in doctor.run_checks() if error_type in finding.text]
    assert (finding.level, "broken" in finding.text) == (doctor.ERROR, True)


def test_plugin_cannot_replace_a_built_in_provider(entry_points: dict[str, str]) -> None:
    entry_points["slack"] = f"{__name__}:Guest"
    assert type(registry.get_provider("slack")) is Slack
    assert list(registry.load_plugins().errors) == ["slack"]


def test_new_adapter_package_is_discovered(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "acme").mkdir()
    (tmp_path / "acme" / "__init__.py").touch()
    monkeypatch.setattr(adapters, "__path__", [*adapters.__path__, str(tmp_path)])
    unordered_slugs = {"acme", *registry.BUILT_IN_PROVIDERS}.difference(adapters.DISPLAY_ORDER)
    assert adapters.discover_slugs() == [*adapters.DISPLAY_ORDER, *sorted(unordered_slugs)]


@pytest.mark.parametrize("provider", registry.list_providers(), ids=lambda provider: provider.slug)
def test_provider_metadata_is_complete(provider: Provider) -> None:
    assert provider.name
    assert provider.roles
    assert (ROOT / provider.slug / "README.md").is_file()
    names = {action.name for action in provider.actions}
    for action in provider.actions:
        assert action.title
        # `undo` describes how to undo the action, `parts_of` names the parameter that it is split by, and `lost`
        # describes its data loss.
        assert action.undo
        assert 0 < action.usual_seconds < action.timeout_seconds
        assert action.inverse in names | {""}
        assert action.parts_of in {parameter.name for parameter in action.parameters} | {""}
        assert action.lost or action.risk != "destructive"


STABLE_NAMES: dict[str, tuple[set[str], set[str], dict[str, list[str]]]] = {
    "vercel": (
        {"project_id", "team_id"},
        {"token", "webhook_secret"},
        {"rollback": ["deployment"], "promote": ["deployment"]},
    ),
    "launchdarkly": (
        {"project_key", "environment_key"},
        {"token", "webhook_secret"},
        {"flags_off": ["flags"], "flags_on": ["flags"]},
    ),
    "upstash": (set(), {"rest_token"}, {"delete_prefix": ["prefix"], "flush": []}),
    "slack": ({"channel"}, {"bot_token", "signing_secret"}, {"post": ["text", "channel"]}),
    "pagerduty": (
        {"service_id", "from_email"},
        {"api_token", "routing_key", "webhook_secret"},
        {"trigger": ["summary"], "note": ["incident", "content"]},
    ),
    "http": (set(), {"headers"}, {"request": ["method", "path", "json"]}),
}


@pytest.mark.parametrize("slug", STABLE_NAMES)
def test_action_and_field_names_are_backward_compatible(slug: str) -> None:
    settings, credentials, actions = STABLE_NAMES[slug]
    provider = registry.get_provider(slug)
    assert settings <= {field.name for field in provider.settings}
    assert credentials <= {field.name for field in provider.credentials}
    for name, parameters in actions.items():
        assert set(parameters) <= {parameter.name for parameter in provider.action(name).parameters}
    stable_parameters = {parameter for parameters in actions.values() for parameter in parameters}
    for name in actions:
        new_required = [
            parameter.name
            for parameter in provider.action(name).parameters
            if parameter.required and parameter.name not in stable_parameters
        ]
        assert new_required == [], "a new required parameter would break existing playbooks"


def test_hosting_providers_report_releases() -> None:
    hosts = {provider.slug for provider in registry.list_providers() if isinstance(provider, SupportsHosting)}
    assert hosts == {provider.slug for provider in registry.list_providers() if provider.roles == ("hosting",)}
    assert hosts >= {"vercel", "kubernetes", "compose", "script"}


class Guest(Slack):
    """A third-party provider."""

    slug = "guest"
