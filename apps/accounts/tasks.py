"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.accounts.people import invitations
from apps.accounts.sign_in import audit
