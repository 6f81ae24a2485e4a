"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.checklists import commitments, lifecycle
from apps.incidents.follow_ups import register_follow_up_source
from apps.incidents.lifecycle import register_merge_handler

# Supply each incident's commitments to the incident pages.
register_follow_up_source(commitments.iter_commitments)

register_merge_handler(lifecycle.move_run_checklists)
