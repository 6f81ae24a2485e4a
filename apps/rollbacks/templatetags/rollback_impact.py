"""Template filters that let a partial show a run's impact when it is given only the run."""

from __future__ import annotations

from django import template

from apps.rollbacks.dependents import list_cached_dependents
from apps.rollbacks.outcomes.commits.code_changes import get_code_changes
from apps.rollbacks.outcomes.target_trials import get_run_trial

register = template.Library()
register.filter("code_changes", get_code_changes)
register.filter("target_trial", get_run_trial)
register.filter("dependents_visible_to", list_cached_dependents)
