"""The chat command's subcommands. They only read; changes are made by submitting the form that they return."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from django.urls import reverse

from apps.accounts.authentication import may_proceed_under_mfa_policy
from apps.accounts.models import Person, Role
from apps.chat import accounts, incident_forms, proposal_form, role_mentions, status
from apps.chat.command_context import CommandContext, build_command_button, build_link_button
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.notifications.people import get_active_accounts
from apps.paging import chat_form
from apps.providers.models import Connection
from rollback_portal.sdk.capabilities.chat import Button, ChatInteraction, Message
from rollback_portal.sdk.capabilities.chat_forms import MAX_INPUT_LENGTH, Dialog, Form

DEFAULT_COMMAND = "/rollback"
MAX_RETRY_LENGTH = 2000  # of the arguments that a button can carry
MAX_QUOTED_NAME_LENGTH = 40  # of an unknown subcommand
NOT_LINKED_MESSAGE = "This chat account is not linked to the portal. Link your account, then try again."


@dataclass(frozen=True)
class Subcommand:
    """A subcommand's entry in the help text, and the function that returns its reply."""

    usage: str
    description: str
    run: Callable[[CommandContext], Dialog]


def _describe_link(context: CommandContext) -> Message:
    text = f"This chat account is linked to {context.person.name}. You can unlink it in your profile."
    return Message(text, buttons=(build_link_button("Open profile", reverse("people:profile")),))


SUBCOMMANDS = {
    "declare": Subcommand("[title]", "Declare an incident", incident_forms.build_declare_form),
    "status": Subcommand("[INC-7]", "Show one incident or all active incidents", status.build_status),
    "page": Subcommand("[INC-7] [message]", "Page someone", chat_form.build_page_form),
    "update": Subcommand("[INC-7] [message]", "Post a status update", incident_forms.build_update_form),
    "propose": Subcommand("[INC-7] [version]", "Propose a rollback", proposal_form.build_first_form),
    "resolve": Subcommand("[INC-7] [note]", "Resolve an incident", incident_forms.build_resolve_form),
    "link": Subcommand("", "Link this chat account to the portal", _describe_link),
}


def run_command(connection: Connection, interaction: ChatInteraction) -> Dialog:
    """Return the reply to a command, or to a message that was shared with the portal."""
    person = accounts.find_linked_person(connection, interaction)
    arguments = interaction.arguments.strip()
    name = arguments.split()[0] if arguments else ""
    text = arguments.removeprefix(name).lstrip()
    subcommand = SUBCOMMANDS.get(name.lower())
    if subcommand is None and interaction.shared_message is None:
        return _build_help(connection, interaction, person, name)
    if person is None:
        link_button = build_account_link_button(connection, interaction)
        return build_retry_message(NOT_LINKED_MESSAGE, interaction, link_button)

    context = CommandContext(connection, person, interaction.channel, text)
    try:
        may_proceed_under_mfa_policy(person).raise_if_denied()
        if interaction.shared_message:
            form = incident_forms.build_note_form(context, interaction.shared_message)
            return _add_known_names(form, connection, interaction)
        if len(text) > MAX_INPUT_LENGTH:
            raise InvalidInputError(f"The text must be at most {MAX_INPUT_LENGTH} characters. Nothing was changed.")
        assert subcommand is not None  # an unknown subcommand got the help text above
        dialog = subcommand.run(context)
        return _add_known_names(dialog, connection, interaction)
    except ApplicationError as error:
        return Message(_append_typed_text(error.message, interaction))


def _add_known_names(dialog: Dialog, connection: Connection, interaction: ChatInteraction) -> Dialog:
    """Fill in display names for the user and group IDs that are mentioned in a form's text.

    The portal knows the names of linked users and of groups mapped to roles. The chat provider looks up the rest.
    """
    mentions = interaction.unresolved_mentions
    if not mentions or not isinstance(dialog, Form):
        return dialog
    linked_accounts = get_active_accounts(connection).filter(account__in=[mention.id for mention in mentions])
    names_by_id = dict(linked_accounts.values_list("account", "person__name"))
    group_ids_by_role = role_mentions.get_groups(connection)
    for role in Role.objects.filter(organisation_id=connection.organisation_id, slug__in=group_ids_by_role):
        names_by_id[group_ids_by_role[role.slug]] = role.name

    form = replace(dialog, unresolved_mentions=mentions)
    for mention in mentions:
        if name := names_by_id.get(mention.id):
            form = form.with_name(mention, name)
    return form


def build_account_link_button(connection: Connection, interaction: ChatInteraction) -> Button:
    return Button("Link account", "link", url=accounts.build_link_url(connection, interaction), tone="primary")


def build_retry_message(text: str, interaction: ChatInteraction, *buttons: Button) -> Message:
    """Return a message that repeats what the user typed, with a button that runs it again."""
    text = _append_typed_text(text, interaction)
    if len(interaction.arguments) > MAX_RETRY_LENGTH:
        # The command does not fit in a retry button. A message with buttons would truncate it, so use plain links.
        link_lines = [f"{button.text}: {button.url}" for button in buttons]
        return Message("\n".join([text, *link_lines]))
    if not interaction.arguments:
        return Message(text, buttons=buttons)
    retry_button = build_command_button("Try again", interaction.arguments)
    return Message(text, buttons=(*buttons, retry_button))


def _append_typed_text(text: str, interaction: ChatInteraction) -> str:
    """Append the user's command to the reply `text`, so that they can copy it after the chat clears its input box."""
    has_text_after_subcommand = len(interaction.arguments.split()) > 1
    if not has_text_after_subcommand:
        return text
    return f"{text}\nYou typed: {interaction.command or DEFAULT_COMMAND} {interaction.arguments}"


def _build_help(connection: Connection, interaction: ChatInteraction, person: Person | None, name: str) -> Message:
    """List the subcommands. `name` is the one that the user typed, and `person` is None for an unlinked account."""
    command = interaction.command or DEFAULT_COMMAND
    lines = []
    for subcommand_name, subcommand in SUBCOMMANDS.items():
        usage = f"{subcommand_name} {subcommand.usage}".strip()
        lines.append(f"`{command} {usage}`: {subcommand.description}")
    lines += [f"`{command} help`: Show this list", "To save a message, select “Add to incident timeline” in its menu."]
    lines.append("Type commands in a channel. They do not work in threads.")
    lines.append(f"This chat account is linked to {person.name}." if person else NOT_LINKED_MESSAGE)
    text = "\n".join(lines)

    if name and name.lower() != "help":
        text = f"Unknown command “{name[:MAX_QUOTED_NAME_LENGTH]}”. Available commands:\n{text}"
        text = _append_typed_text(text, interaction)
    if person:
        return Message(text)
    return Message(text, buttons=(build_account_link_button(connection, interaction),))
