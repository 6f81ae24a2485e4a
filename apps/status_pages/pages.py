"""Imports the modules that declare this app's pickers, search sources and live updates, so that pages find them."""

from apps.status_pages.status_page import live, shared_links
