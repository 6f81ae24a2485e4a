"""Upstash's Python client works against the simulator: base64, pipelines and SCAN quirks."""

import pytest
from upstash_redis import Redis
from upstash_redis.errors import UpstashError

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import send_request

SEEDED_SHARE_KEYS = 1284


@pytest.fixture
def token(simulators: Simulators) -> str:
    rest_token: str = simulators.account("upstash")["credentials"]["rest_token"]
    return rest_token


@pytest.fixture
def redis(simulators: Simulators, token: str) -> Redis:
    return Redis(url=simulators.get_url("upstash"), token=token, rest_retries=0)


def scan_all(redis: Redis, pattern: str) -> tuple[list[str], list[int]]:
    """Return every key from SCAN, including duplicates, and the size of each batch."""
    cursor: int | str = 0
    keys: list[str] = []
    batch_sizes: list[int] = []
    while True:
        cursor, batch = redis.scan(cursor, match=pattern, count=1000)
        keys += batch
        batch_sizes.append(len(batch))
        if int(cursor) == 0:
            return keys, batch_sizes


def test_unicode_strings_round_trip(redis: Redis) -> None:
    assert redis.set("grüße", "na\nja ✓") is True
    assert redis.get("grüße") == "na\nja ✓"
    assert redis.get("nothing") is None
    assert redis.delete("grüße", "nothing") == 1


def test_scan_returns_all_keys_with_duplicates_and_empty_batches(redis: Redis) -> None:
    keys, batches = scan_all(redis, "share:*")
    assert len(set(keys)) == SEEDED_SHARE_KEYS
    assert len(keys) > SEEDED_SHARE_KEYS
    assert 0 in batches[:-1]


def test_deleting_during_scan_removes_only_prefix(redis: Redis) -> None:
    before = redis.dbsize()
    cursor: int | str = 0
    removed = 0
    while True:
        cursor, keys = redis.scan(cursor, match="share:*", count=100)
        removed += redis.unlink(*keys) if keys else 0
        if int(cursor) == 0:
            break
    assert removed == SEEDED_SHARE_KEYS
    assert redis.dbsize() == before - SEEDED_SHARE_KEYS
    assert scan_all(redis, "share:*")[0] == []


def test_scan_pattern_supports_escapes_and_ranges(redis: Redis) -> None:
    redis.mset({"odd*key": "1", "oddXkey": "1", "odd[a]": "1", "odda": "1"})
    assert set(scan_all(redis, "odd\\*key")[0]) == {"odd*key"}
    assert set(scan_all(redis, "odd[a-c]")[0]) == {"odda"}


def test_flushing_twice_is_ok(redis: Redis) -> None:
    assert redis.flushdb() is True
    assert redis.flushdb() is True
    assert redis.dbsize() == 0


def test_command_error_is_400_alone_and_inline_in_pipeline(redis: Redis, simulators: Simulators, token: str) -> None:
    redis.set("word", "abc")
    with pytest.raises(UpstashError, match="not an integer"):
        redis.incr("word")
    headers = {"Authorization": f"Bearer {token}"}
    base = simulators.get_url("upstash")
    assert send_request(f"{base}/", "POST", headers=headers, data=["INCR", "word"]).status == 400
    pipeline_response = send_request(
        f"{base}/pipeline", "POST", headers=headers, data=[["SET", "a", "1"], ["INCR", "word"]]
    )
    assert (pipeline_response.status, pipeline_response.json()[0]) == (200, {"result": "OK"})
    assert "error" in pipeline_response.json()[1]


def test_pipeline_and_transaction_return_result_per_command(redis: Redis) -> None:
    pipeline = redis.pipeline()
    pipeline.set("a", "1").incr("a").get("a")
    assert pipeline.exec() == [True, 2, "2"]
    transaction = redis.multi()
    transaction.incr("a").delete("a")
    assert transaction.exec() == [3, 1]


def test_wrong_token_is_401_and_read_only_token_cannot_write_or_scan(simulators: Simulators, token: str) -> None:
    url = simulators.get_url("upstash")
    assert send_request(f"{url}/", "POST", headers={"Authorization": "Bearer no"}, data=["PING"]).status == 401
    reader = Redis(url=url, token=f"{token}-read-only", rest_retries=0)
    assert reader.get("share:00001") == "signed-with-key-1"
    for forbidden in (lambda: reader.scan(0), lambda: reader.delete("share:00001")):
        with pytest.raises(UpstashError, match="NOPERM"):
            forbidden()


def test_path_command_works_and_unknown_command_is_400(simulators: Simulators, token: str) -> None:
    headers = {"Authorization": f"Bearer {token}"}
    base = simulators.get_url("upstash")
    assert send_request(f"{base}/get/share:00001", headers=headers).json() == {"result": "signed-with-key-1"}
    assert send_request(f"{base}/", "POST", headers=headers, data=["SUBSCRIBE", "x"]).status == 400


def test_each_organisation_has_separate_database(simulators: Simulators) -> None:
    organisations = simulators.account("upstash")["organisations"]
    token = organisations["partpulse"]["credentials"]["rest_token"]
    other_redis = Redis(url=simulators.get_url("upstash"), token=token, rest_retries=0)
    other_redis.flushdb()
    assert len(simulators.state("upstash")["databases"]["motion-mavericks"]) > SEEDED_SHARE_KEYS


def test_journal_records_only_writes_with_key_counts(redis: Redis, simulators: Simulators) -> None:
    redis.dbsize()
    scan_all(redis, "session:*")
    assert simulators.journal("upstash") == []
    redis.unlink("share:00001", "share:00002", "share:never")
    (effect,) = simulators.effects("upstash")
    assert (effect["kind"], effect["keys_before"] - effect["keys_after"]) == ("unlink", 2)
