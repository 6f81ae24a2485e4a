"""The step picker's search, with phrases as people write them."""

import pytest
from django.conf import settings
from django.template.loader import render_to_string

from apps.playbooks.editor.new_steps import list_step_choices
from tests.playbooks.support.in_browser import browser

__all__ = ["browser"]
pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]

PHRASES = {
    "use:cache.delete_prefix": "clear cache|Clear the caches|cache clear|purge cache|invalidate keys|clearing redis",
    "use:cache.flush": "flush cache|flush redis|wipe the whole cache",
    "use:cache.backup": "backup cache|back up redis",
    "use:database.safety_copy": "back up the database|database backups",
    "use:database.restore": "restore the database|point-in-time recovery|roll back the database",
    "use:flags.flags_off": "kill switch|kill-switches|disable feature|flag off|turn the checkout flag off",
    "use:flags.flags_on": "enable flags|turn on a flag",
    "use:hosting.roll_back_variable": "env var|revert env vars|environment variables",
    "use:hosting.restart": "restart|restart the app|reboot servers|bounce pods|resta",
    "use:hosting.rollback": "rollback|roll back|undo deploy|go back to the previous version",
    "use:hosting.scale": "scale up|add replicas",
    "use:hosting.maintenance_on": "take the site offline|enable maintenance mode",
    "use:status.create": "tell customers|let our users know|announce outage",
    "use:mail.send": "email customers|send e-mail",
    "use:chat.post": "notify the team|post in Slack",
    "use:paging.trigger": "page on-call|wake someone up",
    "use:code.revert_pull_request": "revert PR|git revert",
    "use:code.dispatch_workflow": "run pipeline|trigger GitHub Actions",
    "use:tracker.create_issue": "open a Jira ticket",
    "human": "manual|do it by hand",
    "gate": "ask for approval|sign-off",
    "check": "HTTP check|smoke tests|health check",
    None: "order pizza",
}
SEARCH_JS = """(search, phrases) => Object.fromEntries(phrases.map((phrase) => {
    search.value = phrase;
    search.dispatchEvent(new Event("input", { bubbles: true }));
    return [phrase, document.querySelector("[data-default]:not([hidden])")?.value];
}))"""


def test_phrases_select_their_step(browser, mavericks):
    context = {"add_step_url": "/", "step_choices": list_step_choices(mavericks.pk)}
    page = browser.new_page()
    picker = render_to_string("playbooks/_step_picker.html", context)
    page.set_content(f'<section id="add-step">{picker}</section>')
    page.add_script_tag(path=settings.BASE_DIR / "static/js/step-picker.js")
    expected = {phrase: step_type for step_type, phrases in PHRASES.items() for phrase in phrases.split("|")}
    assert page.locator("[data-step-search]").evaluate(SEARCH_JS, list(expected)) == expected
