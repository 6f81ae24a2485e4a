"""Template tags that load this app's sections of the profile page and of a user's page."""

from django import template

from apps.chat import accounts
from apps.communications.approvals import reachability

register = template.Library()
register.simple_tag(reachability.get_person_context, name="get_notification_channels")
register.simple_tag(accounts.get_profile_context, name="get_chat_accounts")
