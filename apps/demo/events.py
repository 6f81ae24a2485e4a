"""Audit event kinds of the demo."""

from apps.timeline.event_kinds import register_event_kind

ACCOUNT_SWITCHED = register_event_kind("demo_account.switched", "{actor} switched to the demo account of {name}.")
