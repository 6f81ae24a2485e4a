"""The portal's tag library, a builtin in every template."""

from types import ModuleType

from django import template
from django.forms import BaseForm, CheckboxInput
from django.forms.boundfield import BoundField
from django.forms.utils import flatatt
from django.utils import timezone
from django.utils.html import format_html
from django.utils.safestring import SafeString

from apps.core.editing.edit_form import EditForm
from apps.core.local_times import LocalDateTimeField
from apps.core.parsing import phones
from apps.playbooks.printing.elements import parse_instructions
from apps.portal.templatetags import assets, charts, column_charts, formatting, marks, times
from apps.status_pages import status_labels
from apps.web import form_origin, request_zone
from rollback_portal.distribution import format_command

register = template.Library()

register.simple_tag(assets.stylesheets, name="stylesheets")
register.simple_tag(assets.scripts, name="scripts")
register.simple_tag(marks.icon, name="icon")
register.simple_tag(marks.mark, name="mark")
register.simple_tag(marks.severity, name="severity")
register.simple_tag(marks.badge, name="badge")
register.simple_tag(marks.verification_mark, name="verification_mark")
register.simple_tag(marks.environment_label, name="environment_label")
register.simple_tag(marks.avatar, name="avatar")
register.simple_tag(marks.person_label, name="person_label")
register.simple_tag(times.render_timestamp, name="timestamp")
register.simple_tag(times.countdown, name="countdown")
register.simple_tag(times.elapsed, name="elapsed")
register.simple_tag(charts.error_chart, name="error_chart")
register.simple_tag(charts.sparkline, name="sparkline")
register.simple_tag(column_charts.bar_chart, name="bar_chart")
register.simple_tag(column_charts.line_chart, name="line_chart")
register.simple_tag(format_command, name="cli_command")

register.filter("attributes", flatatt)
register.filter("duration", formatting.duration)
register.filter("tel_url", phones.to_tel_url)
register.filter("short_hash", formatting.short_hash)
register.filter("breakable_url", formatting.breakable_url)
register.filter("visible", formatting.visible)
register.filter("inline_code", formatting.inline_code)
register.filter("local_times", times.local_times)
register.filter("parse_instructions", parse_instructions)
register.filter("plural", formatting.plural)
register.filter("initials", formatting.initials)
register.filter("percent", formatting.percent)
register.filter("sorted_items", formatting.sorted_items)
register.filter("split", formatting.split)


@register.simple_tag
def html_attributes(theme: str = "") -> SafeString:
    """Render the `html` element's attributes: language, theme, the viewer's time zone and the server time."""
    now = timezone.now()
    theme_attribute = format_html(' data-theme="{}"', theme) if theme in ("light", "dark") else ""
    return format_html(
        'lang="en" data-zone="{}" data-zone-name="{}" data-now="{}"{}',
        timezone.get_current_timezone_name(),
        times.get_zone_name(now),
        now.isoformat(timespec="milliseconds"),
        theme_attribute,
    )


@register.simple_tag(takes_context=True)
def csrf_token(context: template.Context) -> str:
    """Render the CSRF token and the organisation and time zone in which the form was opened. Overrides Django's tag."""
    origin_fields = form_origin.render_hidden_field(getattr(context, "request", None))
    if origin_fields:  # signed in
        origin_fields += request_zone.render_hidden_field()
    token = context.get("csrf_token")
    if not token:
        return origin_fields
    return format_html('<input type="hidden" name="csrfmiddlewaretoken" value="{}">{}', token, origin_fields)


@register.simple_tag
def time_zone_label(follow_browser: bool = False) -> SafeString:
    """Render the label of the page's time zone, such as `AEST (UTC+10)`.

    With `follow_browser`, the browser converts the page to its own zone. It is for pages that all visitors share.
    """
    source = "browser" if follow_browser else "page"
    return format_html('<span data-zone-label="{}">{}</span>', source, times.format_zone(timezone.now()))


@register.simple_tag(name="status_labels")
def get_status_page_labels() -> ModuleType:
    """Return the status page labels module: `{% status_labels as labels %}`, then `{{ labels.UPDATE_OVERDUE }}`."""
    return status_labels


@register.inclusion_tag("parts/_field.html")
def field(field: BoundField) -> dict[str, object]:
    """Render a form field with its label, hint and error."""
    # A form with its own time zone field parses its times in the selected zone.
    if isinstance(field.field, LocalDateTimeField) and "time_zone" not in field.form.fields:
        field.help_text = f"Time zone: {timezone.get_current_timezone_name()}. {field.field.help_text}".strip()
    widget = field.field.widget
    kind = getattr(widget, "input_type", "") or type(widget).__name__.lower()
    is_checkbox = isinstance(widget, CheckboxInput)
    is_choice_group = kind in ("radio", "checkbox") and not is_checkbox
    if is_choice_group:  # the template renders each choice itself
        options = [subwidget.data for subwidget in field.subwidgets]
        choices = [option for option in options if not option.get("is_collapsed")]
        collapsed_choices = [option for option in options if option.get("is_collapsed")]
        widget_html = ""
    else:
        choices = None
        collapsed_choices = []
        widget_html = field.as_widget(attrs=_build_aria_attributes(field))
    return {
        "field": field,
        "widget": widget_html,
        "choices": choices,
        "collapsed_choices": collapsed_choices,
        "kind": kind,
        "is_checkbox": is_checkbox,
        "requirement_label": getattr(field.field, "requirement_label", "optional"),
    }


def _build_aria_attributes(field: BoundField) -> dict[str, str | bool]:
    described_by = []
    if field.help_text:
        described_by.append(f"{field.auto_id}_hint")
    if field.errors:
        described_by.append(f"{field.auto_id}_error")

    attributes: dict[str, str | bool] = {}
    if described_by:
        attributes["aria-describedby"] = " ".join(described_by)
    if field.errors:
        attributes["aria-invalid"] = "true"
    return attributes


@register.inclusion_tag("parts/_form.html")
def fields(form: BaseForm) -> dict[str, object]:
    """Render all fields of a form and its non-field errors. The page supplies the `form` element."""
    return {"form": form, "is_edit_form": isinstance(form, EditForm)}


@register.simple_block_tag
def dialog(content: str, id: str, title: str, lead: str = "", is_open: bool = False) -> SafeString:
    """Wrap `content` in a modal dialog. A button's `commandfor` opens it, and `command="close"` closes it."""
    return format_html(
        '<dialog class="dialog" id="{0}" aria-labelledby="{0}-title"{4}><h2 id="{0}-title">{1}</h2>{2}{3}</dialog>',
        id,
        title,
        format_html("<p>{}</p>", lead) if lead else "",
        content,
        " open" if is_open else "",
    )
