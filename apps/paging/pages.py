"""Imports the module that declares this app's picker, so that pages find it."""

from apps.paging import pickers
