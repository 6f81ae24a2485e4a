"""Load what is otherwise loaded on first use, before a process opens its first transaction.

Postgres ends a session that is idle in a transaction for 15 seconds. On a slow or busy machine, importing the URLconf
for the first `reverse()` takes longer than that. Any write can reach such code through an event listener.
"""

import gc

from django.template import engines
from django.urls import get_resolver

from apps.core.discovery import ModuleName, discover
from apps.core.time_zones import get_zone_names
from apps.playbooks.definition import catalogue
from apps.playbooks.shipped import load_built_in


def warm_up(*module_names: ModuleName) -> None:
    """Load hooks, URLs, template libraries, time zones, providers and shipped playbooks. Runs no queries.

    `module_names` are the apps' modules that only this kind of process needs.
    """
    for module_name in ("events", "registrations", *module_names):
        discover(module_name)
    get_resolver().reverse_dict  # noqa: B018  (the property imports every view and compiles the patterns)
    engines.all()
    get_zone_names()
    catalogue.get_installed_catalogue()
    load_built_in()
    gc.freeze()  # these objects live as long as the process, so exclude them from garbage collection
