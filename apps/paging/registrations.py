"""Registers this app's callbacks with other apps' hooks, and imports the modules that declare its event handlers."""

from apps.incidents.lifecycle import register_merge_handler
from apps.paging import chat_acknowledgement, incident_changes, lifecycle
from apps.providers.connections import hook_received

register_merge_handler(lifecycle.transfer_to_survivor)
hook_received.connect(chat_acknowledgement.handle_webhook)
