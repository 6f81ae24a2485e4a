"""Offers the contract checks once a provider that has them is connected."""

import shlex

from django import template

from apps.accounts.models import Person
from apps.providers.models import Connection
from apps.providers.registry import UnknownProviderError, get_provider
from apps.rollbacks.contract_checks.round_trips import has_contract_checks, toggles_flags
from rollback_portal.distribution import format_command

register = template.Library()

# Never the connection's own name: it may be a production project that no environment uses yet, which no guard knows.
TEST_CONNECTION_NAME = "{provider} test"


@register.inclusion_tag("rollbacks/_contract_check_offer.html")
def contract_check_offer(person: Person, connection: Connection) -> dict[str, object]:
    try:
        provider = get_provider(connection.provider)
    except UnknownProviderError:
        return {}  # its plugin is no longer installed
    if not has_contract_checks(provider):
        return {}
    name = TEST_CONNECTION_NAME.format(provider=provider.name)
    arguments = [name, "--user", person.email, "--roll-back", "--report", "contract.json"]
    if toggles_flags(provider):
        arguments += ["--flag", "contract-check"]
    return {
        "provider": provider,
        "name": name,
        "toggles_flags": toggles_flags(provider),
        "command": f"{format_command('portal check-contract')} {shlex.join(arguments)}",
    }
