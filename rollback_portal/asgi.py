"""The web door: one ASGI application for pages, API and streams."""

import os

import django
from django.conf import settings

from rollback_portal import lost_threads
from rollback_portal.environment import refuse_guessable_key
from rollback_portal.request_handling import Handler

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
refuse_guessable_key(settings.SECRET_KEY, unless=settings.DEBUG or settings.MODE == "demo")

django.setup(set_prefix=False)

from rollback_portal.warm_up import warm_up  # noqa: E402  (imports models, so it needs django.setup())

warm_up()
lost_threads.watch()
application = Handler()
