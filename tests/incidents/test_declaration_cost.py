"""The handlers that run inside a declaration read its environments once, not once for each of them."""

from unittest.mock import patch

from apps.communications.incidents import scope_announcements
from apps.databases import schedule
from apps.incidents.impact import ImpactChange
from tests.accounts.factories import OrganisationFactory
from tests.deployments.factories import EnvironmentFactory
from tests.incidents.factories import IncidentFactory


def test_eager_handlers_treat_several_environments_as_one_change(transactional_db):
    primary, *others = EnvironmentFactory.create_batch(4, service__organisation=OrganisationFactory())

    with (
        patch.object(scope_announcements, "list_corrected", wraps=scope_announcements.list_corrected) as load_events,
        patch.object(schedule, "_request_reads", wraps=schedule._request_reads) as request_reads,
    ):
        IncidentFactory(environment=primary, environments=[ImpactChange(other) for other in others])

    assert (load_events.call_count, request_reads.call_count) == (1, 1)
    assert set(request_reads.call_args.args[0]) == {primary, *others}
