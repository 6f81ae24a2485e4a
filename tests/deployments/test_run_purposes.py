"""A run, its plan and the queryset filters agree on its purpose."""

from uuid import uuid4

import pytest
from django.db.models import UUIDField, Value

from apps.deployments.models import RunPurpose, build_purpose_filter
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import get_purpose

pytestmark = pytest.mark.core

STORED_COLUMNS = {
    RunPurpose.ROLL_BACK: ("rollback", None, None),
    RunPurpose.UNDO: ("rollback", uuid4(), None),
    RunPurpose.DEPLOY_FIX: ("forward", None, None),
    RunPurpose.RESTORE_FLAGS: ("forward", None, uuid4()),
}


@pytest.mark.parametrize("purpose", RunPurpose)
def test_stored_columns_have_exactly_one_purpose(db, purpose):
    kind, undoes_id, restores_flags_of = STORED_COLUMNS[purpose]
    assert Rollback(kind=kind, undoes_id=undoes_id, restores_flags_of=restores_flags_of).purpose is purpose
    assert get_purpose({"kind": kind, "undoes": undoes_id, "restores_flags_of": restores_flags_of}) is purpose
    row = {
        "kind": kind,
        "undoes_id": Value(undoes_id, UUIDField()),
        "restores_flags_of": Value(restores_flags_of, UUIDField()),
    }
    assert [other for other in RunPurpose if build_purpose_filter(other).check(row)] == [purpose]
