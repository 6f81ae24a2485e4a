"""Filters for a playbook's text on pages that have no values for its placeholders."""

from __future__ import annotations

from django import template

from apps.playbooks.definition import label_placeholders

register = template.Library()
register.filter(label_placeholders)
