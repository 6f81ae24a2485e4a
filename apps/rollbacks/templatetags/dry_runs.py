"""Lets the playbook pages offer a dry run and show the last one, which the playbooks app cannot import."""

from django import template

from apps.rollbacks.advice.dry_run import list_likely_environments
from apps.rollbacks.advice.last_dry_run import find_last_dry_run

register = template.Library()
register.simple_tag(list_likely_environments, name="dry_run_environments")
register.simple_tag(find_last_dry_run, name="last_dry_run")
