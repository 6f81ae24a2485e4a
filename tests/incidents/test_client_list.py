"""Clients come as a list beside those that are named."""

from __future__ import annotations

import pytest

from apps.accounts.bulk_import.kinds import Asked
from apps.accounts.bulk_import.preview import bring, look
from apps.incidents import terms
from apps.incidents.client_list import CLIENTS
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Forbidden
from tests.accounts.factories import PersonFactory


def test_clients_come_beside_those_that_are_named(environment, ian):
    admin = PersonFactory(organisation=environment.organisation, roles=["admin"])
    terms.name_clients(environment.organisation, by=SYSTEM, names=["Acme"])
    asked = Asked(environment.organisation, admin)
    for text in ("acme, Globex, Initech", 'Kunde\nACME\n"Lee, Ann and Partners"\n'):
        preview = look(CLIENTS, asked, text.encode())
        assert len(preview.known) == 1
        bring(preview, asked)
    names = [one.name for one in terms.clients(environment.organisation_id)]
    assert names == ["Acme", "Globex", "Initech", "Lee, Ann and Partners"]
    with pytest.raises(Forbidden):
        look(CLIENTS, Asked(environment.organisation, ian), b"Hooli")
