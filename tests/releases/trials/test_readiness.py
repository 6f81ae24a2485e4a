"""When readiness tries the target, and what it reports."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.databases.events import SCHEMA_STATUS_CHANGED
from apps.deployments.models import MonitoringChange
from apps.readiness.checks.target_trial import check_trial
from apps.readiness.context import CheckContext
from apps.timeline.audit_log import SYSTEM, record_event


def check(shop, **options):
    shop.target.refresh_from_db()
    return check_trial(CheckContext(shop.environment, shop.target, None, timezone.now(), **options), shop.target)


@pytest.mark.parametrize("cause", ["day", "schema", "settings", "release", "request"])
def test_passing_result_is_reused_until_it_may_be_outdated(shop, cause):
    shop.environment.live_since = timezone.now() - timedelta(days=2)
    check(shop)
    shop.target_site.status = 500
    assert check(shop).state == "ready"

    with pytest.MonkeyPatch.context() as patch:
        if cause == "day":
            tomorrow = timezone.now() + timedelta(days=1)
            patch.setattr("apps.readiness.checks.target_trial.database_now", lambda: tomorrow)
        elif cause == "schema":
            record_event(SCHEMA_STATUS_CHANGED, shop.environment, by=SYSTEM, environment="production")
        elif cause == "settings":
            shop.change(monitoring=MonitoringChange(paths=["/cart"]))
        elif cause == "release":
            shop.environment.live_since = timezone.now()
        result = check(shop, is_requested=cause == "request")

    assert (result.state, result.code) == ("at_risk", "target_fails")


def test_protected_url_is_unknown_and_links_to_the_settings(shop):
    shop.target_site.status = 401
    result = check(shop)
    assert (result.state, result.fix.url) == ("unknown", "/services/shop/production/change/#id_target_trials_enabled")
