"""The deprecated names of actions, checks and parameters work with built-in providers and with plugins."""

from dataclasses import replace

import pytest

from apps.playbooks.definition.approval_rule import is_restore
from apps.playbooks.definition.catalogue import build_provider_catalogue, get_installed_catalogue
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.linter import build_report
from apps.providers.registry import get_provider, list_providers
from rollback_portal.sdk import ActionCall, Check, ConnectionConfig, Parameter, Provider, Risk, aliases
from rollback_portal.sdk.shared.hosting.actions import DRAIN_RELEASE

CONNECTION = ConnectionConfig("", {}, {})
OLD_PLAYBOOK = """
version: 1
slug: old-names
name: Old names
steps:
  - {name: Drain, use: hosting.cut_off_pages, with: {deployment: dpl_1}}
  - {name: Close, use: hosting.maintenance_on, with: {let_through: [/health]}}
  - {name: Variable, use: hosting.put_variable_back, with: {variable: KEY}}
  - name: Repair
    use: database.run_seen_script
    with: {script: DELETE FROM carts, no_copy_because: Unused, look: SELECT count(*) FROM carts, wanted: "0"}
  - name: Migration
    check: {use: database.migration_taken_back, with: {migration: "{release.version}", newest: ae10}}
"""
NAME_ERRORS = {"unknown_action", "unknown_check", "wrong_check", "wrong_parameters"}


class EchoMixin:
    """Returns each call as the plugin receives it."""

    def observe(self, access, call, attempt=None):
        return call

    def run_check(self, access, call):
        return call


class OldPlugin(EchoMixin, Provider):
    slug = name = "old"
    roles = ("hosting",)
    actions = (replace(DRAIN_RELEASE, name="cut_off_pages", parameters=(Parameter("let_through", "Paths", "list"),)),)
    checks = (Check("migration_taken_back", "Migration is reverted", (Parameter("newest", "Head"),)),)
    check_connection = apply = None


def test_built_in_providers_declare_only_standard_names():
    declarations = [declaration for provider in list_providers() for declaration in provider.actions + provider.checks]
    names = {declaration.name for declaration in declarations}
    names |= {parameter.name for declaration in declarations for parameter in declaration.parameters}
    renamed = aliases.RENAMED_ACTIONS | aliases.RENAMED_CHECKS | aliases.RENAMED_PARAMETERS
    assert names >= set(renamed.values())
    assert names.isdisjoint(renamed)


def test_playbook_with_deprecated_names_is_valid_and_keeps_them():
    definition = parse(OLD_PLAYBOOK)
    findings = build_report(definition, get_installed_catalogue()).findings
    assert [finding for finding in findings if finding.code in NAME_ERRORS] == []
    assert definition.steps[0].use == "hosting.cut_off_pages"


@pytest.mark.parametrize(("old", "new"), aliases.RENAMED_ACTIONS.items())
def test_same_approval_rule_applies_to_both_names(old, new):
    assert is_restore("hosting", old, Risk.DISRUPTIVE) == is_restore("hosting", new, Risk.DISRUPTIVE)


def test_query_under_a_deprecated_name_is_still_validated_and_listed(monkeypatch):
    monkeypatch.setenv("SQL_SCRIPTS", "on")
    sql = get_provider("sql")
    parameters = {"script": "DELETE FROM carts", "no_copy_because": "Unused", "look": "SELECT 1", "wanted": "1"}
    call = ActionCall("run_seen_script", parameters)
    assert not sql.validate_action(call)
    assert sql.list_queries(call) == ["SELECT 1"]
    assert sql.validate_action(replace(call, parameters={**parameters, "look": "DROP TABLE carts"}))


def test_parameter_under_both_names_is_rejected():
    call = ActionCall("maintenance_on", {"let_through": ["/a"], "excluded_paths": ["/b"]})
    assert get_provider("vercel").validate_action(call)


@pytest.mark.parametrize("action", ["cut_off_pages", "drain_release"])
@pytest.mark.parametrize("parameter", ["let_through", "excluded_paths"])
def test_plugin_receives_the_action_that_it_declares(action, parameter):
    call = ActionCall(action, {parameter: ["/health"]})
    assert not OldPlugin().validate_action(call)
    assert OldPlugin().observe(CONNECTION, call=call) == ActionCall("cut_off_pages", {"let_through": ["/health"]})


def test_plugin_receives_the_check_that_it_declares():
    call = ActionCall("migration_reverted", {"expected_head": "ae10"})
    assert OldPlugin().run_check(CONNECTION, call) == ActionCall("migration_taken_back", {"newest": "ae10"})


def test_plugin_action_is_offered_under_the_standard_name():
    assert list(build_provider_catalogue([OldPlugin()]).iter_uses()) == ["hosting.drain_release"]
