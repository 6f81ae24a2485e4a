"""Renders a rollback on its incident's page. It is a tag because the incidents app cannot import this one."""

from __future__ import annotations

from django import template

from apps.rollbacks.models import Rollback

register = template.Library()


@register.inclusion_tag("rollbacks/_panel.html")
def rollback_panel(rollback: Rollback) -> dict[str, object]:
    return {"rollback": rollback}
