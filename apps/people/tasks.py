"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.people.sign_in import audit
from apps.people.users import invitations
