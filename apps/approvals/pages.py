"""Imports the modules that declare this app's pickers, search sources and live updates, so that pages find them."""

from apps.approvals.rules import approvers
