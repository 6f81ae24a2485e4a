"""A rollback as an API client receives it, without the cost of a token and a request."""

from __future__ import annotations

import json
from typing import Any

from ninja.responses import NinjaJSONEncoder

from apps.rollbacks.api.schemas.rollbacks import RollbackResponse
from apps.rollbacks.models import Rollback


def serialize_rollback(rollback: Rollback) -> dict[str, Any]:
    return json.loads(json.dumps(RollbackResponse.from_model(rollback), cls=NinjaJSONEncoder))
