"""Who is notified of a readiness problem."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from uuid import UUID

from apps.accounts.models import Person
from apps.accounts.permissions import get_internal_visibility, get_scope
from apps.communications.releases import list_authors
from apps.communications.runner_outages import list_administrators
from apps.deployments.models import Environment, EnvironmentConnection
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.people.on_call import list_on_call
from apps.providers.models import Connection
from apps.providers.runners import get_runners_in_use
from apps.readiness.checks.connection_problems import get_runner_cause
from apps.readiness.models import Problem
from apps.readiness.results import CheckName

Recipient = Person | Connection


class Audience:
    """An organisation's possible recipients, loaded once for any number of problems."""

    def __init__(self, organisation_id: UUID) -> None:
        self.organisation_id = organisation_id
        self.administrators = list_administrators(organisation_id)
        self.on_call = [duty.person for duty in list_on_call(organisation_id)]

        runners = get_runners_in_use().filter(organisation_id=organisation_id)
        # The root-cause IDs that a readiness problem has if it is due to a runner being offline or outdated.
        self.runner_causes = {get_runner_cause(runner) for runner in runners}

        links = EnvironmentConnection.objects.filter(organisation_id=organisation_id, role=CHAT_ROLE)
        self.chats = {chat.pk: chat for chat in Connection.objects.filter(pk__in=links.values("connection"))}
        self.chats_by_environment: dict[UUID, list[Connection]] = defaultdict(list)
        for link in links.filter(connection__in=self.chats):
            self.chats_by_environment[link.environment_id].append(self.chats[link.connection_id])

    def list_recipients(self, problem: Problem) -> list[Recipient]:
        """Return the administrators, the environment's chat and, if relevant, on-call users and release authors."""
        environment = problem.environment
        candidates: list[Recipient] = [*self.administrators, *self.chats_by_environment[environment.pk]]
        if environment.is_production:
            candidates += self.on_call
        if problem.check_name == CheckName.SCHEMA and environment.live:
            candidates += list_authors(environment.live)
        return [recipient for recipient in dict.fromkeys(candidates) if self.may_see(recipient, environment)]

    def group_by_recipient(self, problems: Sequence[Problem]) -> dict[Recipient, list[Problem]]:
        problems_by_recipient: dict[Recipient, list[Problem]] = defaultdict(list)
        for problem in problems:
            for recipient in self.list_recipients(problem):
                problems_by_recipient[recipient].append(problem)
        return problems_by_recipient

    def gets_outage_message(self, recipient: Recipient, cause: str) -> bool:
        """Return True if `cause` is a runner outage that this recipient already hears about in a separate message."""
        if cause not in self.runner_causes:
            return False
        is_chat = isinstance(recipient, Connection)
        return is_chat or recipient in self.administrators

    def find_recipient(self, recipient_id: UUID) -> Recipient | None:
        """Return an earlier recipient, unless it can no longer be notified."""
        if recipient_id in self.chats:
            return self.chats[recipient_id]
        members = Person.objects.filter(organisation_id=self.organisation_id, active=True)
        return members.select_related("user", "organisation").filter(pk=recipient_id).first()

    def may_see(self, recipient: Recipient, environment: Environment) -> bool:
        """Return whether the recipient may be notified about the environment.

        A chat may see only its own environments, because its members may have no access to others.
        """
        if isinstance(recipient, Connection):
            return recipient in self.chats_by_environment[environment.pk]
        return get_internal_visibility(recipient).includes(get_scope(environment))
