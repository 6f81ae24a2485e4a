"""The state that a run's badge shows."""

from django import template

from apps.rollbacks.presenters import get_display_state

register = template.Library()
register.filter("display_state", get_display_state)
