"""The ASGI application that serves pages, the API and event streams."""

import gc
import os

import django
from django.conf import settings

from rollback_portal import connection_pool
from rollback_portal.environment import apply_request_timeouts, require_strong_secret_key
from rollback_portal.instance import start_gate, thread_watchdog

MAX_PREPARED_STATEMENTS = 200  # per connection

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "rollback_portal.settings")
require_strong_secret_key(settings.SECRET_KEY, allow_weak=settings.DEBUG or settings.MODE == "demo")

apply_request_timeouts(settings.DATABASES["default"]["OPTIONS"])
# Keep two connections open: a new one must plan its statements again, which slows down the pages that it serves.
pool_options = settings.DATABASES["default"]["OPTIONS"]["pool"]
if isinstance(pool_options, dict):  # DATABASE_URL may have replaced the options with `?pool=false`
    pool_options["min_size"] = 2


connection_pool.install(MAX_PREPARED_STATEMENTS)
django.setup(set_prefix=False)

# These import models, so they need django.setup().
from apps.portal.http.request_handling import ThreadPoolHandler  # noqa: E402
from apps.portal.warm_up import warm_up  # noqa: E402

warm_up("pages")
gc.freeze()  # exclude what the warm-up loaded from garbage collection
thread_watchdog.install()
application = ThreadPoolHandler()
start_gate.wait_for_release()
