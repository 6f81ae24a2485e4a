"""Template tags that preview message templates in the playbook editor."""

from collections.abc import Sequence

from django import template

from apps.accounts.models import Organisation
from apps.approvals.permissions import get_role_names
from apps.communications.preview_data import PreviewData, load_preview_data
from apps.communications.template_preview import TemplateRenderer
from apps.communications.update_preview import UpdatePreview, build_preview
from apps.incidents.models import Incident
from apps.playbooks.definition import Checklist, Definition, Message, preview_checklists
from apps.playbooks.editor import MessagePreview, preview_step
from apps.status_pages.models import Update

register = template.Library()
register.simple_tag(load_preview_data, name="get_preview_data")
register.simple_tag(preview_step)


@register.simple_tag
def get_template_renderer(organisation: Organisation, definition: Definition, data: PreviewData) -> TemplateRenderer:
    """Load the organisation's notification settings once for all previews on the page."""
    return TemplateRenderer(organisation, definition, data)


@register.simple_tag
def preview_template(renderer: TemplateRenderer, message: Message) -> MessagePreview:
    return renderer.render(message)


@register.simple_tag
def get_checklist_previews(organisation: Organisation, definition: Definition, data: PreviewData) -> list[Checklist]:
    return preview_checklists(definition, data.step_values, get_role_names(organisation.pk))


@register.simple_tag
def preview_updates(updates: Sequence[Update], incident: Incident) -> UpdatePreview:
    return build_preview(updates, incident)
