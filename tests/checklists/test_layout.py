"""Follow-ups are arranged by due time, and checking one off does not move the others."""

from datetime import timedelta
from uuid import uuid4

from django.utils import timezone

from apps.checklists import lifecycle
from apps.checklists.layout import KEEP_IN_PLACE, build_layout
from apps.incidents.follow_ups import list_follow_ups
from apps.timeline.audit_log import SYSTEM


def test_long_checklists_collapse_and_completed_rows_move_later(incident, ian):
    def count_rows(now, **options):
        layout = build_layout(list_follow_ups(incident), {}, now, **options)
        return [[len(group.follow_ups) for group in groups] for groups in (*layout.sections.values(), layout.done)]

    now = timezone.now()
    deadlines = [None, None, *[now + timedelta(days=1)] * 5, now]
    items = [{"text": "Check", "due_at": due_at} for due_at in deadlines]
    checklist = lifecycle.create_checklist(incident, uuid4(), "Review", items, by=SYSTEM)
    assert count_rows(now) == [[1], [5], [1, 1], []]
    assert count_rows(now, collapse=False) == [[1], [1] * 5, [1, 1], []]
    lifecycle.set_item_result(checklist.items.last(), by=ian, result="done")
    assert count_rows(now) == [[1], [5], [1, 1], []]
    assert count_rows(now + 2 * KEEP_IN_PLACE) == [[5], [1, 1], [1]]
