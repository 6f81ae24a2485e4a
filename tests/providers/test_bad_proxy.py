"""Behind a bad proxy every provider ends honestly: no false success, no exception, a sentence that names it."""

from dataclasses import replace

import pytest

from apps.providers.adapters.http import preflight
from apps.providers.registry import provider
from apps.providers.simulation import Simulators
from rollback_portal.sdk import api_client
from rollback_portal.sdk.contract import Access, Call, OutcomeKind, Sending
from rollback_portal.sdk.redaction import redact, secrets_in
from tests.providers.bad_proxy import TROUBLES, changes_something, limited, proxy
from tests.providers.cast import ONE_ASK_OF_EACH, USES, Ask, Use
from tests.providers.conftest import Connect, Serve

pytestmark = pytest.mark.usefixtures("impatient")
# A plain HTTP request takes any 2xx for success; one that declares its success does not.
ONE_OF_EACH = list({use.slug: use for use in reversed(USES) if use.call.action != "request"}.values())
OWN = "The flag service"
# Each provider ends a page of the proxy's in words of its own; the rest is the work of the one module for HTTP.
EVERYWHERE = "bad gateway"
SPOILT_CHANGES = [
    *((use, EVERYWHERE) for use in ONE_OF_EACH),
    *((use, trouble) for use in ONE_OF_EACH if use.slug == "launchdarkly" for trouble in TROUBLES),
]
SPOILT_LOOKS = [
    *((ask, EVERYWHERE) for ask in ONE_ASK_OF_EACH),
    *((ask, trouble) for ask in ONE_ASK_OF_EACH if ask.slug == "datadog" for trouble in TROUBLES),
]


def by_name(value: Use | Ask | str) -> str:
    """Name a parameter by its provider, or by what goes wrong."""
    return value if isinstance(value, str) else value.slug


def behind(connect: Connect, use: Use | Ask, address: str) -> Access:
    """Return the access to the simulator by way of the proxy."""
    there = connect(use.slug, settings=getattr(use, "settings", {}), credentials=use.credentials)
    own = f"{address}/{use.slug}"
    settings = {name: own if value == there.base_url else value for name, value in there.settings.items()}
    return replace(there, base_url=own, settings=settings, name=OWN)


def named(slug: str, text: str) -> bool:
    """Say whether a sentence tells who it is about; Convex is deployed by GitHub."""
    return any(name in text for name in (provider(slug).name, OWN, "/health", "pipeline at GitHub"))


@pytest.mark.parametrize(("use", "trouble"), SPOILT_CHANGES, ids=by_name)
def test_a_change_that_is_spoilt_on_its_way_is_never_called_a_success(
    use: Use, trouble: str, connect: Connect, serve: Serve, sending: Sending, simulators: Simulators
) -> None:
    for name, order in use.deeds:
        simulators.do(use.slug, name, **order)
    spoil, arrives = TROUBLES[trouble]
    server = serve(proxy(simulators.port, lambda seen: changes_something(use.slug, seen), spoil))
    there = behind(connect, use, server.url)
    outcome = provider(use.slug).apply(there, use.call, replace(sending, deadline_seconds=0.8))
    changed = bool(simulators.effects(use.slug))
    assert changed is arrives
    expected = OutcomeKind.REJECTED if trouble == "redirect inwards" else OutcomeKind.AMBIGUOUS
    assert outcome.kind is expected, outcome.message
    assert named(use.slug, outcome.message)
    assert redact(repr(outcome), secrets_in(there.credentials)) == repr(outcome)


@pytest.mark.parametrize("use", ONE_OF_EACH, ids=by_name)
def test_each_providers_own_rate_limit_is_waited_for(
    use: Use, connect: Connect, serve: Serve, sending: Sending, simulators: Simulators
) -> None:
    for name, order in use.deeds:
        simulators.do(use.slug, name, **order)
    server = serve(proxy(simulators.port, lambda seen: changes_something(use.slug, seen), limited(use.slug)))
    outcome = provider(use.slug).apply(behind(connect, use, server.url), use.call, sending)
    assert outcome.kind is OutcomeKind.RETRY_LATER, outcome.message
    assert 10 <= (outcome.retry_after_seconds or 0) <= 60, outcome
    assert named(use.slug, outcome.message)
    assert simulators.effects(use.slug) == []


@pytest.mark.parametrize(("ask", "trouble"), SPOILT_LOOKS, ids=by_name)
def test_a_look_that_is_spoilt_proves_nothing(
    ask: Ask, trouble: str, connect: Connect, serve: Serve, simulators: Simulators, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(api_client, "READING_SECONDS", 0.4)
    monkeypatch.setattr(preflight, "CHECK_SECONDS", 0.4)
    server = serve(proxy(simulators.port, lambda seen: True, TROUBLES[trouble][0]))
    there, asked = behind(connect, ask, server.url), provider(ask.slug)
    result = asked.examine(there, Call(ask.call.action, ask.call.parameters))
    assert result.holds is not True, result.message
    assert named(ask.slug, result.message)
    findings = asked.check(there)
    if ask.slug == "http":
        return  # any answer will do there, for nobody knows what the address offers at its root
    assert {finding.level for finding in findings} & {"error", "warning"}
    assert any(named(ask.slug, finding.message) for finding in findings)
