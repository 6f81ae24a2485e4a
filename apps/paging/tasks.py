"""Imports the modules that declare this app's periodic tasks, so that the worker finds them."""

from apps.paging import alert_paging, external_pagers, lifecycle, pager_polling, silencing
