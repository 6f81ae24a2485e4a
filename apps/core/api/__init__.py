"""The parts of the REST API toolkit that need no account. Apps import them through `apps.web.rest_api`."""

from ninja import Schema
from ninja.params.models import BodyModel, PathModel, QueryModel

# django-ninja derives models from these for every operation. Building their validators on first use instead of on
# import halves the time that every web process, worker and command takes to load the URLconf.
for base_model in (Schema, BodyModel, PathModel, QueryModel):
    base_model.model_config["defer_build"] = True
