"""Template filter for a notification rule's warning: `{{ route|route_warning }}`."""

from django import template

from apps.communications.notifications.route_warnings import get_route_warning

register = template.Library()
register.filter("route_warning", get_route_warning)
