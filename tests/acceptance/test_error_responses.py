"""Invalid requests get uniform error responses and write nothing."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from tests.acceptance.client import PortalApi
from tests.acceptance.conftest import DOMAIN
from tests.acceptance.foreign import FakeHook
from tests.acceptance.instance import PortalInstance, reserve_port
from tests.acceptance.other_organisation import OtherOrganisation
from tests.acceptance.world import People, World

WorldAndRollback = tuple[World, dict[str, Any]]
UNKNOWN_ID = "01a1f872-0000-7000-8000-000000000000"


def test_invalid_token_is_rejected(portal: PortalInstance) -> None:
    for token in ("", "rb_wrong_wrong", "Bearer", "rb_" + "0" * 80):
        anonymous_client = PortalApi(portal.url, token)
        for path in ("/incidents", f"/rollbacks/{UNKNOWN_ID}", "/nowhere"):
            # A path that does not exist may return 404 before authentication.
            response = anonymous_client.get(path)
            assert response.status in {401, 404}, response
            if path != "/nowhere":
                response.expect_problem(401)


def test_token_guessing_is_rate_limited(portal: PortalInstance) -> None:
    # A separate loopback address keeps the throttling from affecting other tests.
    anonymous_client = PortalApi(portal.url, "rb_wrong_wrong", local_address="127.0.0.9")
    responses = (anonymous_client.get("/incidents") for _ in range(120))
    throttled = next(response for response in responses if response.status == 429)
    throttled.expect_problem(429)
    assert int(throttled.headers["retry-after"]) > 0


def test_error_names_the_missing_scope(api_clients: dict[str, PortalApi]) -> None:
    reader = api_clients["reader"]  # the default scope is read
    reader.get("/incidents").expect_status(200)
    body = {"title": "x", "severity": "P1", "service": "any", "environment": "production"}
    assert "write" in reader.post("/incidents", body).expect_problem(403)["detail"]


INVALID_FIELDS: list[dict[str, Any]] = [
    {"title": ""}, {"title": None}, {"title": 7}, {"severity": "P9"}, {"severity": None}, {"surprise": 1},
    {"affected_users_percent": 101}, {"affected_users_percent": -1}, {"affected_users_percent": "many"},
    {"started_at": "yesterday"}, {"externally_visible": "perhaps"}, {"title": "x" * 5000}, {"title": "a\x00b"},
    {"started_at": "2999-01-01T00:00:00Z"},
]  # fmt: skip


def test_invalid_field_is_named_and_nothing_is_written(pending_rollback: WorldAndRollback) -> None:
    world, _ = pending_rollback
    body = {"title": "Fine", "severity": "P1", "service": world.slug, "environment": "production"}
    for invalid_field in INVALID_FIELDS:
        problem = world.people.commander.post("/incidents", body | invalid_field).expect_problem(422)
        assert next(iter(invalid_field)) in str(problem["field"]), (invalid_field, problem)
    assert [incident["id"] for incident in world.people.commander.list_all("/incidents", service=world.slug)] == [
        world.incident
    ]


def test_unknown_and_other_tenant_references_get_the_same_error(
    pending_rollback: WorldAndRollback, other_organisation: OtherOrganisation
) -> None:
    world, _ = pending_rollback
    body = {"title": "Fine", "severity": "P1", "service": world.slug, "environment": "production"}
    details = set()
    for service in ("no-such", other_organisation.service, UNKNOWN_ID, "../etc"):
        details.add(
            world.people.commander.post("/incidents", body | {"service": service}).expect_problem(422)["detail"]
        )
    world.people.commander.post("/incidents", body | {"environment": "moon"}).expect_problem(422, "unknown_reference")
    assert len(details) == 1, details
    environment = {"name": "other", "kind": "staging", "connections": {"hosting": other_organisation.connection}}
    other_tenant_response = world.people.admin.post(f"/services/{world.slug}/environments", environment)
    unknown_response = world.people.admin.post(
        f"/services/{world.slug}/environments", environment | {"connections": {"hosting": UNKNOWN_ID}}
    )
    assert other_tenant_response.expect_problem(422, "unknown_reference") == unknown_response.expect_problem(
        422, "unknown_reference"
    )


def test_other_organisation_cannot_read_or_change_resources(
    pending_rollback: WorldAndRollback, other_organisation: OtherOrganisation
) -> None:
    world, rollback = pending_rollback
    (approval_request,) = [
        pending
        for pending in world.people.founder.list_all("/approvals")
        if pending["plan_hash"] == rollback["plan_hash"]
    ]
    body = {"decision": "approve", "plan_hash": rollback["plan_hash"]}
    read_paths = [
        f"/incidents/{world.incident}",
        f"/incidents/{world.incident}/timeline",
        f"/incidents/{world.incident}/stream",
        f"/incidents/{world.incident}/checklists",
        f"/rollbacks/{rollback['id']}",
        f"/rollbacks/{rollback['id']}/plan",
        f"/connections/{world.connections['hosting']}",
        f"/services/{world.slug}",
        "/playbooks/only-hosting",
        "/playbooks/only-hosting/revisions/1",
    ]
    write_requests: list[tuple[str, dict[str, Any] | None]] = [
        (f"/incidents/{world.incident}/resolution", {"note": "x"}),
        (f"/incidents/{world.incident}/rollbacks", {"playbook": "only-hosting"}),
        (f"/incidents/{world.incident}/updates", {"audience": "public", "text": "Nothing to see"}),
        (f"/rollbacks/{rollback['id']}/approvals", body),
        (f"/rollbacks/{rollback['id']}/plans", None),
        (f"/rollbacks/{rollback['id']}/pause", {"reason": "x"}),
        (f"/rollbacks/{rollback['id']}/cancellation", {"reason": "x"}),
        (f"/rollbacks/{rollback['id']}/steps/1/skip", {"reason": "x"}),
        (f"/approvals/{approval_request['id']}/votes", body),
        (f"/connections/{world.connections['hosting']}/checks", None),
        (f"/services/{world.slug}/environments", {"name": "mine", "kind": "staging"}),
        ("/playbooks/only-hosting/revisions/1/publication", {"comment": "x"}),
    ]
    # Each read must get exactly the 404 that a nonexistent object gets.
    for path in read_paths:
        unknown_path = path.replace(rollback["id"], UNKNOWN_ID).replace(world.incident, UNKNOWN_ID)
        unknown_path = unknown_path.replace(world.connections["hosting"], UNKNOWN_ID).replace(world.slug, "no-such")
        unknown_path = unknown_path.replace("only-hosting", "no-such-one")
        assert other_organisation.commander.get(path).expect_problem(404) == world.people.commander.get(
            unknown_path
        ).expect_problem(404), path
    for path, payload in write_requests:
        other_organisation.commander.post(path, payload).expect_problem(404)
    world.people.founder.post(f"/freezes/{other_organisation.freeze}/lifting", {"reason": "x"}).expect_problem(404)
    for listing in ("/incidents", "/rollbacks", "/services", "/connections", "/people", "/deployments", "/audit"):
        listing_text = str(other_organisation.admin.list_all(listing, limit=200))
        assert DOMAIN not in listing_text, listing
        assert world.slug not in listing_text, listing
    assert world.people.commander.get_rollback(rollback["id"])["state"] == "awaiting_approval"


def test_same_idempotency_key_replays_the_first_response(finished_rollback: WorldAndRollback) -> None:
    world, _ = finished_rollback
    body = {"title": "Fine", "severity": "P1", "service": world.slug, "environment": "production"}
    commander, idempotency_key = world.people.commander, f"incident-{world.number}"
    original = commander.post("/incidents", body, key=idempotency_key)
    replay = commander.post("/incidents", body, key=idempotency_key)
    assert (original.expect_status(201), original.raw) == (replay.expect_status(201), replay.raw)
    # Reusing the key with a different body is rejected.
    commander.post("/incidents", body | {"title": "Other"}, key=idempotency_key).expect_problem(422)
    matching_incidents = [
        incident for incident in commander.list_all("/incidents", service=world.slug) if incident["title"] == "Fine"
    ]
    assert len(matching_incidents) == 1


def test_concurrent_proposals_and_approvals_create_one_rollback_and_one_run(world: World) -> None:
    body, idempotency_key = {"playbook": "only-hosting"}, f"rollback-{world.number}"
    path = f"/incidents/{world.incident}/rollbacks"
    with ThreadPoolExecutor(8) as pool:
        responses = list(pool.map(lambda _: world.people.commander.post(path, body, key=idempotency_key), range(8)))
    assert {response.status for response in responses} <= {201, 409}, [response.raw for response in responses]
    # Unpacking asserts that all successful responses describe the same rollback.
    (rollback,) = {response.body["id"]: response.body for response in responses if response.status == 201}.values()
    assert [
        listed_rollback["id"]
        for listed_rollback in world.people.commander.list_all("/rollbacks", incident=world.incident)
    ] == [rollback["id"]]
    approvers = [world.people.founder, world.people.success_lead] * 4
    with ThreadPoolExecutor(8) as pool:
        responses = list(pool.map(lambda by: world.vote(by, rollback), approvers))
    assert {response.status for response in responses} <= {201, 409}, [response.raw for response in responses]
    final_rollback = world.people.commander.wait_for_rollback(rollback["id"])
    assert len(final_rollback["approvals"]["given"]) == 2
    assert len(world.vercel.writes) == 1


def test_oversized_body_is_rejected(pending_rollback: WorldAndRollback) -> None:
    world, _ = pending_rollback
    oversized_body = b'{"title": "' + b"x" * 1_200_000 + b'"}'
    headers = {"Content-Type": "application/json"}
    world.people.commander.post("/incidents", content=oversized_body, headers=headers).expect_problem(413)
    headers = {"Content-Type": "application/yaml"}
    world.people.reliability_partner.post("/playbooks", content=b"# " + b"x" * 300_000, headers=headers).expect_problem(
        413
    )


def test_invalid_playbook_is_rejected_with_line_numbers(people: People) -> None:
    text = "version: 1\nslug: broken\nname: Broken\nsteps:\n  - {name: One, use: hosting.levitate}\n  - {nam: Two}\n"
    headers = {"Content-Type": "application/yaml"}
    error_body = people.reliability_partner.post("/playbooks", content=text.encode(), headers=headers).expect_problem(
        422
    )
    # Line 5 has an unknown action and line 6 a misspelt key.
    assert {5, 6} & {problem.get("line") for problem in error_body.get("problems", error_body.get("errors", []))}, (
        error_body
    )
    for malformed_yaml in (
        b"",
        b"\xff\xfe",
        b"{[",
        b"a: &a [*a]",
        b"!!python/object/apply:os.system [id]",
        b"- 1\n- 2",
    ):
        people.reliability_partner.post("/playbooks", content=malformed_yaml, headers=headers).expect_problem(422)
    people.reliability_partner.get("/playbooks/broken").expect_problem(404)


def test_connection_to_private_address_is_rejected(pending_rollback: WorldAndRollback) -> None:
    """A local test server listens there and must receive nothing. The egress policy tests cover all addresses."""
    world, _ = pending_rollback
    body, admin = world.build_connection_payloads()["hosting"], world.people.admin
    private_server = FakeHook(reserve_port(), token="", prefix="")  # not in the portal's allowlist
    port = private_server.port
    for index, url in enumerate(
        (
            f"http://127.0.0.1:{port}",
            f"http://localhost:{port}",
            f"http://127.1:{port}",
            f"http://2130706433:{port}",
            f"http://user:pass@127.0.0.1:{port}",
            f"gopher://127.0.0.1:{port}",
            "nonsense",
            "http://",
        )
    ):
        private_body = body | {"name": f"private {world.number} {index}", "base_url": url}
        problem = admin.post("/connections", private_body).expect_problem(422)
        assert problem["field"] == "base_url", problem
    private_server.stop()
    assert private_server.journal == []
    # An allowlisted server is accepted, even by host name.
    localhost_body = body | {
        "name": f"by name {world.number}",
        "base_url": body["base_url"].replace("127.0.0.1", "localhost"),
    }
    connection = admin.post("/connections", localhost_body).expect_status(201)
    assert admin.post(f"/connections/{connection['id']}/checks").body["ok"] is True


def test_only_administrator_can_create_connections(pending_rollback: WorldAndRollback) -> None:
    world, _ = pending_rollback
    body = world.build_connection_payloads()["hosting"] | {"name": "mine"}
    for non_admin in (world.people.commander, world.people.founder, world.people.stakeholder):
        non_admin.post("/connections", body).expect_problem(403)


def test_responses_never_contain_credentials(pending_rollback: WorldAndRollback) -> None:
    world, _ = pending_rollback
    admin = world.people.admin
    response_text = "".join(
        response.raw.decode()
        for response in (
            admin.get("/connections", limit=200),
            admin.get("/audit", limit=200),
            admin.get("/services"),
            *(admin.get(f"/connections/{connection_id}") for connection_id in world.connections.values()),
        )
    )
    for secret in (world.vercel.token, world.flags.token, world.cache.token, world.slack.token, world.pagerduty.token):
        assert secret not in response_text


def test_lists_paginate_by_cursor(people: People) -> None:
    for path in ("/people", "/roles", "/playbooks"):
        from_small_pages, from_large_pages = (
            people.commander.list_all(path, limit=4),
            people.commander.list_all(path, limit=200),
        )
        assert from_small_pages == from_large_pages, path
        assert len(from_large_pages) > 4, path
    for query in ({"limit": 0}, {"limit": "x"}, {"limit": 100000}, {"after": "nonsense!"}, {"surprise": 1}):
        people.commander.get("/incidents", **query).expect_problem(422)


def test_growing_list_paginates_without_gaps_or_duplicates(world: World) -> None:
    commander, path = world.people.commander, f"/incidents/{world.incident}/timeline"
    first_page = commander.get(path, limit=1).expect_status(200)
    commander.wait_for_rollback(world.start("only-flags"))
    later_events = []
    cursor = str(first_page["items"][-1]["seq"])
    while cursor is not None:
        page = commander.get(path, limit=3, after=cursor).expect_status(200)
        later_events += page["items"]
        cursor = page["next"]
    all_events = first_page["items"] + later_events
    assert len(all_events) > len(first_page["items"])
    assert all_events == commander.get_timeline(world.incident)[: len(all_events)], "the timeline may have grown since"


def test_approval_for_another_user_or_with_invalid_body_is_rejected(pending_rollback: WorldAndRollback) -> None:
    world, rollback = pending_rollback
    body = {"decision": "approve", "plan_hash": rollback["plan_hash"], "person": world.people.founder.email}
    world.people.technical_lead.post(f"/rollbacks/{rollback['id']}/approvals", body).expect_problem(422)
    for invalid_body in (
        {"decision": "maybe", "plan_hash": rollback["plan_hash"]},
        {"decision": "approve"},
        {"plan_hash": rollback["plan_hash"]},
        {"decision": "approve", "plan_hash": None},
        {"decision": "approve", "plan_hash": rollback["plan_hash"], "accepts": "all"},
    ):
        world.people.founder.post(f"/rollbacks/{rollback['id']}/approvals", invalid_body).expect_problem(422)
