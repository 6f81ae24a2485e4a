"""Which connections the editor's availability warnings consider, and what finding them costs."""

from dataclasses import replace

import pytest

from apps.deployments.models import Environment, EnvironmentConnection
from apps.playbooks.editor.availability import find_unavailable_uses
from apps.playbooks.file_format.parser import parse
from apps.providers.connections.checking import save_findings
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.contract import Availability, Finding
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.playbooks.editor.conftest import CONTENT
from tests.providers.factories import ConnectionFactory
from tests.support.instances import count_instances


@pytest.fixture(autouse=True)
def _share_limited_connection(mavericks):
    connection = ConnectionFactory(organisation=mavericks)
    service = ServiceFactory(organisation=mavericks, slug="uploads")
    for name in ("eu", "us", "ap"):
        EnvironmentFactory(service=service, name=name, connections={"hosting": connection})
    finding = Finding("ok", "The plan lacks it.", "plan", availability={"rollback": Availability.UNAVAILABLE})
    save_findings(connection, [finding], by=SYSTEM)


def test_shared_connection_is_loaded_once(kim):
    with count_instances() as counts:
        assert list(find_unavailable_uses(parse(CONTENT), kim)) == ["hosting.rollback"]

    assert (counts[Connection], counts[Environment], counts[EnvironmentConnection]) == (1, 0, 0)


def test_only_environments_where_the_playbook_runs_count(kim):
    assert find_unavailable_uses(parse(CONTENT + "applies_to: {services: [uploads]}\n"), kim)
    assert not find_unavailable_uses(parse(CONTENT + "applies_to: {services: [billing]}\n"), kim)
    assert not find_unavailable_uses(replace(parse(CONTENT), drill_only=True), kim)
