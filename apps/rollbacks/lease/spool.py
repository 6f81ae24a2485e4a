"""Spools attempt results to disk while Postgres is unavailable, and imports them as evidence later."""

from __future__ import annotations

import json
import logging
import os
from pathlib import Path
from uuid import UUID

from django.conf import settings

from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.rollbacks.models import Attempt, AttemptEvidence

logger = logging.getLogger(__name__)


def get_spool_dir() -> Path:
    path = Path(settings.DATA_DIR) / "spool"
    path.mkdir(parents=True, exist_ok=True)
    return path


def save_result(attempt_id: UUID, attempt_result: dict[str, object]) -> Path:
    """Write an attempt's result to disk atomically, with fsync."""
    path = get_spool_dir() / f"{attempt_id}.json"
    temp_path = path.with_suffix(".part")
    with temp_path.open("w") as file:
        json.dump(attempt_result, file)
        file.flush()
        os.fsync(file.fileno())
    temp_path.rename(path)
    return path


@periodic_task("import spooled outcomes", interval_seconds=5)
def import_results() -> int:
    """Store each spooled result as attempt evidence and delete its file. Return the count."""
    return sum(process_each(sorted(get_spool_dir().glob("*.json")), _import_result))


def _import_result(path: Path) -> bool:
    """Import and delete a result that was spooled to disk during a database outage. Return False if it is gone."""
    try:
        attempt_result = json.loads(path.read_text())
    except FileNotFoundError:
        return False  # another local worker imported it
    except ValueError:
        # The result is only evidence. The run finds out what happened from the provider.
        damaged_path = path.replace(path.with_suffix(".damaged"))
        logger.warning("A spooled result is damaged and was not imported. It is kept in %s.", damaged_path)
        return False
    if attempt := Attempt.objects.filter(pk=path.stem).first():
        AttemptEvidence.objects.create(
            organisation_id=attempt.organisation_id,
            attempt=attempt,
            outcome=attempt_result["outcome"],
            message=attempt_result["message"],
            details=attempt_result,
        )
    path.unlink(missing_ok=True)
    return True
