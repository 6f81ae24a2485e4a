"""Imports the modules that declare this app's pickers and search sources, so that pages find them."""

from apps.deployments import pickers, search
