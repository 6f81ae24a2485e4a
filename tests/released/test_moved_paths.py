"""Modules and files that a released version had elsewhere are still found there."""

from importlib import import_module

import pytest

from tests.conventions.sources import ROOT


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("apps.providers.adapters.vercel.provider", "rollback_portal.adapters.vercel.provider"),
        ("apps.providers.adapters.kubernetes.provider", "rollback_portal.adapters.kubernetes.provider"),
        ("apps.providers.simulation", "rollback_portal.simulators"),
    ],
)
def test_moved_module_is_the_same_object_under_its_old_name(old, new):
    module = import_module(old)
    assert module is import_module(new)
    assert module.__spec__.name == new


def test_unknown_adapter_is_not_found():
    with pytest.raises(ModuleNotFoundError):
        import_module("apps.providers.adapters.missing")


@pytest.mark.parametrize("name", ["role", "role-for-helm", "role-for-flux", "role-for-argo-cd"])
def test_kubernetes_role_is_at_its_released_path(name):
    role = (ROOT / f"rollback_portal/adapters/kubernetes/{name}.yaml").read_text()
    assert (ROOT / f"apps/providers/adapters/kubernetes/{name}.yaml").read_text() == role
