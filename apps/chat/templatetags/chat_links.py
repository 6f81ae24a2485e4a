"""Template tag for the link to an incident's chat channel or thread: `{% get_chat_link incident as chat_link %}`."""

from django import template

from apps.chat import incident_channels

register = template.Library()
register.simple_tag(incident_channels.get_chat_link)
