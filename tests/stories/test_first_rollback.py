"""A newcomer sees a rollback finish three clicks after opening the demo."""

from tests.stories.actions import wait_for_state
from tests.stories.cast import DemoUsers, find_visible


def test_commander_approves_the_opening_rollback(cast: DemoUsers) -> None:
    page = cast.open_anonymous("/accounts/login/")
    try:
        find_visible(page, "button", "^Incident Commander").click()
        page.get_by_role("link", name="Review rollback").click()
        find_visible(page, "button", "^Approve").click()
        wait_for_state(page, "succeeded")
    finally:
        page.context.clear_cookies()  # other stories share the anonymous context
