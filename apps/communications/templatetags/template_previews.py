"""Template tags that preview message templates in the playbook editor."""

from django import template

from apps.accounts.models import Organisation
from apps.communications.template_preview import TemplateRenderer
from apps.playbooks.definition import Definition, Message
from apps.playbooks.editor import MessagePreview

register = template.Library()


@register.simple_tag
def get_template_renderer(organisation: Organisation, definition: Definition) -> TemplateRenderer:
    """Load the organisation's notification settings once for all previews on the page."""
    return TemplateRenderer(organisation, definition)


@register.simple_tag
def preview_template(renderer: TemplateRenderer, message: Message) -> MessagePreview:
    return renderer.render(message)
