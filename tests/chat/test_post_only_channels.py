"""Discord and Telegram receive an environment's approval requests and updates, with links to the portal."""

import pytest

from apps.approvals.requests.lifecycle import request_approval
from apps.chat.role_mentions import supports_groups
from apps.communications.incidents.routes import find_channel_connection
from apps.notifications.models import Notification
from apps.status_pages.models import Route, Update
from apps.status_pages.updates.lifecycle import post_update
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.communications.workspace import deliver
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.providers.factories import ConnectionFactory


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize(("slug", "text_field"), [("discord", "content"), ("telegram", "text")])
def test_team_messages_are_posted_but_not_redirected_to_a_public_chat(provider_simulators, slug, text_field):
    organisation = OrganisationFactory()
    chat = ConnectionFactory(organisation=organisation, simulators=provider_simulators, provider=slug)
    environment = create_production_environment(organisation, connections={"chat": chat})
    incident = IncidentFactory(environment=environment)
    commander = PersonFactory(organisation=organisation, roles=["incident-commander"])
    PersonFactory(organisation=organisation, roles=["founder"])

    request_approval(
        organisation=organisation,
        kind="test",
        title="Roll back",
        url="/requests/7/",
        subject=incident,
        requester=commander,
        content={},
        rule={"all_of": ["founder"]},
        incident=incident,
        environment=environment,
    )
    deliver()
    post_update(incident, by=commander, audience="internal", text="Ask @founder", channel="#incidents")
    deliver()

    summary, request, update = (message[text_field] for message in provider_simulators.state(slug)["messages"])
    assert incident.get_absolute_url() in summary
    assert "/requests/7/" in request
    assert update in (r"Ask \@founder", "Ask @\u2060founder")
    assert set(Notification.objects.filter(connection=chat).values_list("state", "channel")) == {("delivered", "")}
    assert not supports_groups(chat)

    Route.objects.create(organisation=organisation, name="Community", audience="public", connection=chat)
    private = post_update(incident, by=commander, audience="internal", text="Rotate the key", channel="#security")
    deliver()
    assert not Notification.objects.filter(connection=chat, update=private).exists()


@pytest.mark.django_db
@pytest.mark.parametrize(
    ("is_app", "channel", "is_posted"),
    [(False, "19:team@thread.tacv2", False), (True, "#security", False), (True, "19:team@thread.tacv2", True)],
)
def test_public_teams_connection_posts_an_internal_update_only_in_its_named_channel(
    provider_simulators, is_app, channel, is_posted
):
    app, workflow = {"app_id": "dummy", "app_secret": "dummy"}, {"webhook_url": provider_simulators.get_url("teams")}
    chat = ConnectionFactory(simulators=provider_simulators, provider="teams", credentials=app if is_app else workflow)
    incident = IncidentFactory(environment=create_production_environment(chat.organisation, connections={"chat": chat}))
    update = Update(organisation=chat.organisation, incident=incident, audience="internal", channel=channel)
    assert find_channel_connection(update) == chat

    Route.objects.create(organisation=chat.organisation, name="Customers", audience="public", connection=chat)
    assert find_channel_connection(update) == (chat if is_posted else None)
