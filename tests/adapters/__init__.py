"""Adapters for code hosts, monitors, trackers, messaging and data stores."""
