"""Plugins that import `rollback_portal.sdk` can override, call and pass its members by their earlier names."""

import dataclasses
import subprocess
import sys

import pytest

from apps.providers.registry import get_provider
from rollback_portal import sdk
from rollback_portal.sdk import compat
from rollback_portal.sdk.check_support import ReadOnlyProvider, always_returns_check_result
from rollback_portal.sdk.shared.trackers import SupportsIssueTracking

CONNECTION = sdk.ConnectionConfig("https://acme.example", {}, {})
HEALTH = sdk.ActionCall("health", {})
STANDALONE_PLUGIN = """
import sys
from rollback_portal import sdk

class Acme(sdk.Provider):
    observe = apply = None

    def check(self, access):
        return [sdk.CheckResult(holds=True, message="").holds]

assert Acme().check_connection(None) == [True]
assert "apps.providers" not in sys.modules
"""


class OldPlugin(ReadOnlyProvider):
    slug, name = "acme", "Acme"
    checks = (sdk.Check("health", "Health"),)

    def check(self, access):
        return [sdk.Finding("ok", "Authenticated.")]

    def check_problems(self, call):
        return [*super().check_problems(call), *(["No region."] if call.part else [])]

    @always_returns_check_result
    def examine(self, access, call):
        return sdk.CheckResult(holds=True, message=self.declared_check(call.action).title)


def test_portal_calls_overrides_with_old_names():
    assert [finding.level for finding in OldPlugin().check_connection(CONNECTION)] == ["ok"]
    assert OldPlugin().run_check(CONNECTION, HEALTH) == sdk.CheckResult(True, "Health")
    assert OldPlugin().run_check(CONNECTION, dataclasses.replace(HEALTH, part="eu")).message == "No region."


@pytest.mark.parametrize(("old", "new"), compat.METHODS.items())
def test_method_is_reachable_by_either_name(old, new):
    for defined_name in (old, new):
        members = {defined_name: lambda self: "overridden"}
        subclass = type("Subclass", (OldPlugin,), members)
        with_mixin = type("WithMixin", (type("Mixin", (), members), OldPlugin), {})
        for provider in (subclass(), with_mixin()):
            assert getattr(provider, old)() == getattr(provider, new)() == "overridden"


def test_super_follows_a_chain_that_mixes_old_and_new_names():
    class Old(type(get_provider("sql"))):
        def questions(self, call):
            return [*super().questions(call), "old"]

    class New(Old):
        def list_queries(self, call):
            return [*super().list_queries(call), "new"]

    call = sdk.ActionCall("run_seen_script", {"look": "SELECT 1"})
    built_in_queries = get_provider("sql").list_queries(call)
    assert built_in_queries
    assert New().list_queries(call) == New().questions(call) == [*built_in_queries, "old", "new"]


def test_capabilities_are_detected_by_old_names():
    methods = dict.fromkeys(("places", "issue_at", "standing", "standings_told"), lambda self, *args: ())
    tracker = type("Tracker", (OldPlugin,), methods)()
    for capability in (sdk.SupportsDiscovery, SupportsIssueTracking):
        assert isinstance(tracker, capability)
        assert not isinstance(OldPlugin(), capability)


def test_only_an_override_counts_as_a_data_loss_preview():
    destructive = type("Destructive", (OldPlugin,), {"airlock": lambda self, access, call: None})
    assert destructive.preview_data_loss is not sdk.Provider.preview_data_loss
    assert OldPlugin.preview_data_loss is sdk.Provider.preview_data_loss


def test_connection_check_is_still_required():
    with pytest.raises(TypeError, match="check_connection"):
        ReadOnlyProvider()


@pytest.mark.parametrize(
    "instance",
    [
        get_provider("vercel").action("rollback"),
        sdk.CheckResult(True, ""),
        sdk.Observation(sdk.ObservedState.OTHER, ""),
        sdk.Verification(sdk.VerificationStatus.NOT_YET, ""),
    ],
    ids=lambda instance: type(instance).__name__,
)
def test_old_field_can_be_passed_read_and_replaced(instance):
    ((old, new),) = compat.KEYWORDS[type(instance).__name__].items()
    values = dict(vars(instance))
    values[old] = values.pop(new)
    assert type(instance)(**values) == instance
    changed = dataclasses.replace(instance, **{old: "changed"})
    assert getattr(changed, old) == getattr(changed, new) == "changed"


def test_decorator_accepts_its_old_keyword():
    run_check = always_returns_check_result(examine=lambda provider, access, call: sdk.CheckResult(False, ""))
    assert run_check(OldPlugin(), CONNECTION, HEALTH).passed is False


def test_old_names_work_without_the_portal():
    subprocess.run([sys.executable, "-c", STANDALONE_PLUGIN], check=True)
