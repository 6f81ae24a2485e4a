"""Playbook factories that go through the lifecycle functions, which enforce the rules."""

from __future__ import annotations

from typing import Any

import factory
from factory.django import DjangoModelFactory

from apps.playbooks import lifecycle
from apps.playbooks.models import Revision
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import OrganisationFactory
from tests.playbooks.examples import MINIMAL_PLAYBOOK


class RevisionFactory(DjangoModelFactory):
    """Creates a draft of `MINIMAL_PLAYBOOK`, or of `content`. Pass `published=True` to publish it."""

    class Meta:
        model = Revision

    organisation = factory.SubFactory(OrganisationFactory)
    content = MINIMAL_PLAYBOOK

    @classmethod
    def _create(cls, model: type[Revision], *args: Any, **kwargs: Any) -> Revision:
        published = kwargs.pop("published", False)
        revision = lifecycle.create_draft(kwargs.pop("organisation"), by=SYSTEM, content=kwargs.pop("content"))
        return lifecycle.publish(revision, by=SYSTEM, comment="For a test.") if published else revision
