"""Demo connections follow the simulators' URLs after a restart."""

import pytest

from apps.demo import connections
from apps.demo.teams import TEAMS
from apps.providers.models import Connection
from rollback_portal.simulators import Simulators
from tests.accounts.factories import OrganisationFactory


def test_connections_are_updated_to_new_simulator_url(
    db: None, simulators: Simulators, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    team = next(team for team in TEAMS if team.slug == "derrimut")
    organisation, simulator_info = OrganisationFactory(slug=team.slug), simulators.describe()
    connection = connections.connect(organisation, "convex", simulator_info)
    old_url = "http://127.0.0.1:1/convex"
    Connection.objects.filter(pk=connection.pk).update(
        base_url=old_url, settings={**connection.settings, "pipeline_url": old_url}
    )
    connections.update_connections(team, organisation, simulator_info)
    connection.refresh_from_db()
    new_url = simulators.get_url("convex")
    assert (connection.base_url, connection.settings["pipeline_url"]) == (new_url, new_url)
