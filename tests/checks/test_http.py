"""HTTP checks against a public URL, including SSRF protection."""

from __future__ import annotations

import pytest

from apps.checks.url_checks import json_contains, run_check


def test_path_is_checked_relative_to_public_url(environment):
    result = run_check(environment, {"path": "/projects/demo", "status": 200})
    assert (result.ok, result.status) == (True, 200)
    assert result.message.startswith("/site/motion-mavericks/projects/demo returned 200 (")
    # Each reading is (state, text) for one assertion.
    assert result.readings == (("done", "/site/motion-mavericks/projects/demo returned 200"),)


def test_failure_reports_expected_and_actual_status(environment):
    result = run_check(environment, {"path": "/api/health", "status": 200})
    assert not result.ok
    assert "returned 500, expected 200" in result.message


@pytest.mark.parametrize(
    ("options", "ok"),
    [
        ({"contains": "milestones"}, True),
        ({"contains": "zebras"}, False),
        ({"header": {"X-Version": "v2.31.0"}}, True),
        ({"header": {"x-version": "v1"}}, False),
        ({"header": {"x-nothing": ""}}, False),
        ({"header": "X-Version: v2.31.0"}, True),
        ({"json": {"project": "demo"}}, True),
        ({"json": {"project": "demo", "milestones": 5}}, False),
        ({}, True),
        ({"method": "post"}, True),
    ],
)
def test_body_header_and_json_assertions(environment, options, ok):
    assert run_check(environment, {"path": "/projects/demo", **options}).ok is ok


@pytest.mark.parametrize(
    ("value", "expected", "is_match"),
    [
        ({"a": {"b": 1, "c": 2}}, {"a": {"b": 1}}, True),
        ({"a": [1, 2]}, {"a": [1, 2]}, True),
        ({"a": 1}, {"a": True}, False),
        ({"a": None}, {"a": None}, True),
        ([], {"a": 1}, False),
        ("x", "x", True),
    ],
)
def test_json_subset_matches_at_any_depth(value, expected, is_match):
    assert json_contains(value, expected) is is_match


def test_private_ip_is_blocked(environment, monkeypatch, provider_simulators):
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    result = run_check(environment, {"path": "/projects/demo"})
    # "unreadable" means that the check could not be made at all, as opposed to failing.
    assert (result.ok, result.unreadable) == (False, True)
    assert "Address not allowed" in result.message


@pytest.mark.parametrize(
    "url", ["http://169.254.169.254/latest", "ftp://example.com/", "http://[::1]/", "https://a@b/", "nonsense"]
)
def test_absolute_url_is_subject_to_ssrf_guard(environment, monkeypatch, url):
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    result = run_check(environment, {"url": url})
    assert result.unreadable
    assert not result.ok


def test_hanging_request_times_out(environment, provider_simulators, monkeypatch):
    provider_simulators.inject_fault("hang_before", slug="site", reads=True, seconds=30)
    result = run_check(environment, {"path": "/projects/demo"})
    assert (result.ok, result.unreadable) == (False, True)
    assert "the response timed out" in result.message


def test_large_response_does_not_fail_status_check(environment, provider_simulators):
    provider_simulators.inject_fault("big", slug="site", reads=True)
    assert run_check(environment, {"path": "/projects/demo", "status": 200}).status == 200


def test_check_is_unreadable_without_public_url(environment):
    environment.public_url = ""
    result = run_check(environment, {"path": "/"})
    assert (result.ok, result.unreadable) == (False, True)
