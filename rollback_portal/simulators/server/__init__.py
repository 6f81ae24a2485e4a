"""Serves the simulators: routing, stored state, fault injection and the control API."""
