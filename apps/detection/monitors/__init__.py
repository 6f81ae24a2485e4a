"""Measures the triggers of monitored playbooks."""
