"""Template filters that warn of a removed or archived object, such as `{{ route|route_warning }}`."""

from django import template

from apps.status_pages.removed_references import get_maintenance_warning, get_route_warning

register = template.Library()
register.filter("route_warning", get_route_warning)
register.filter("maintenance_warning", get_maintenance_warning)
