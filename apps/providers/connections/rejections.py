"""Records and lists rejected webhook deliveries. No header, query string or unauthenticated content is stored."""

from __future__ import annotations

import logging
from uuid import UUID

from django.db import DatabaseError
from django.db import connection as db_connection
from django.db.models import QuerySet

from apps.accounts.permissions import Principal
from apps.core.database_errors import log_database_error
from apps.core.ids import new_id
from apps.providers import permissions
from apps.providers.models import RejectedDelivery, RejectionReason
from rollback_portal.sdk.alerts import clean_text

logger = logging.getLogger(__name__)

MAX_DETAIL_LENGTH = 1000
MAX_RECENT_REJECTIONS = 5
# One statement for known and unknown connections alike. For an unknown one, it inserts nothing.
RECORD_SQL = """
INSERT INTO providers_rejecteddelivery AS rejection
    (id, organisation_id, connection_id, reason, hour, count, detail, first_received_at, last_received_at)
SELECT %(id)s, organisation_id, id, %(reason)s, date_trunc('hour', statement_timestamp(), 'UTC'), 1, %(detail)s,
       statement_timestamp(), statement_timestamp()
  FROM providers_connection WHERE id = %(connection)s AND provider = %(provider)s AND removed_at IS NULL
ON CONFLICT (organisation_id, connection_id, reason, hour) DO UPDATE
    SET count = rejection.count + 1, detail = EXCLUDED.detail,
        last_received_at = GREATEST(rejection.last_received_at, EXCLUDED.last_received_at)
"""


def record(slug: str, connection_id: str, reason: RejectionReason, detail: str) -> None:
    """Count a rejected delivery for the connection in a webhook URL, if it exists.

    A database error is logged, not raised, so that the sender still learns why the delivery was rejected.
    """
    try:
        connection_pk = UUID(connection_id)
    except ValueError:
        return
    parameters: dict[str, UUID | str] = {
        "id": new_id(),
        "connection": connection_pk,
        "provider": clean_text(slug),
        "reason": reason.value,
        "detail": clean_text(detail, MAX_DETAIL_LENGTH),
    }
    try:
        with db_connection.cursor() as cursor:
            cursor.execute(RECORD_SQL, parameters)
    except DatabaseError as error:
        log_database_error(logger, error, "Recording a rejected webhook delivery")


def get_visible_rejections(viewer: Principal) -> QuerySet[RejectedDelivery]:
    """Return the rejections of active connections, newest first. Empty unless the viewer may see connections."""
    if not permissions.may_see(viewer):
        return RejectedDelivery.objects.none()
    rejections = RejectedDelivery.objects.filter(organisation_id=viewer.organisation_id, connection__removed_at=None)
    return rejections.select_related("connection").order_by("-last_received_at")
