"""A new write operation is part of the random sequences, unless it is exempted with a reason."""

from tests.security.stateful.generator import can_generate
from tests.security.stateful.operations import EXEMPTIONS, MCP, SCIM, list_operations
from tests.security.stateful.sequences import FOCUSES


def test_every_write_operation_is_generated_or_exempt():
    """If an operation is missing, add a pool for its path parameter or body to pools.py."""
    unsupported_names = {operation.name for operation in list_operations() if not can_generate(operation)}
    assert unsupported_names - EXEMPTIONS.keys() == set()


def test_every_exemption_names_an_operation_and_a_reason():
    assert EXEMPTIONS.keys() - {operation.name for operation in list_operations()} == set()
    assert all(EXEMPTIONS.values())


def test_every_focus_group_has_operations():
    groups = {operation.group for operation in list_operations() if operation.name not in EXEMPTIONS}
    assert groups >= {SCIM, MCP, *(group for _, group in FOCUSES)}
