"""Imports the modules that declare this app's pickers, search sources and live updates, so that pages find them."""

from rollback_portal import page_search
