"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.incidents.lifecycle import register_merge_check
from apps.postmortems import charts, lifecycle, review_requests, tracked_tasks
from apps.providers.connections import hook_received

# Webhooks: called once per signed delivery, in the transaction that stores it.
hook_received.connect(tracked_tasks.handle_webhook)

register_merge_check(lifecycle.get_merge_blocker)
