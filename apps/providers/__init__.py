"""Connections to providers, the built-in adapters and their simulators. The contract is `rollback_portal.sdk`."""

from apps.providers import compat

compat.install()
