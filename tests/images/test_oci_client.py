"""The OCI client and the registry connection, against the reference registry and against scripted responses."""

import ssl

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk import http_client
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.capabilities.images import RateLimitedError
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.http_client import AddressBlockedError, InvalidResponseError, NotSentError, Response
from rollback_portal.sdk.image_names import parse_image
from rollback_portal.sdk.network import egress_policy
from rollback_portal.sdk.shared.oci.client import AnonymousClient
from rollback_portal.sdk.shared.oci.session import DOCKER_HUB_URL
from tests.adapters.support.raw import respond_by_route, respond_in_sequence, respond_with
from tests.adapters.support.relay import write_certificate
from tests.images.docker_registry import (
    BASIC_AUTHORISATION,
    DOCKER_LIST,
    DOCKER_MANIFEST,
    OCI_INDEX,
    OCI_MANIFEST,
    PASSWORD,
    USERNAME,
    run_registry,
)
from tests.runners.in_process import InProcessRunner

PROVIDER = get_provider("oci_registry")
WEB = parse_image("registry.example/web:1")
MANIFEST_RESPONSE = respond_with(200, headers={"Content-Type": OCI_MANIFEST})


def build_access(url, password=PASSWORD, certificate="", runner=None, **settings):
    credentials = {"password": password, "certificate": certificate}
    return ConnectionConfig(url, {"username": USERNAME, **settings}, credentials, runner=runner)


def check(access, name="web:1"):
    return PROVIDER.open_registry(access).check_image(parse_image(f"registry.example/{name}")).presence


def check_anonymously(registry, name):
    return AnonymousClient(registry.host).check_image(parse_image(f"{registry.host}/{name}")).presence


def challenge_with(realm):
    return respond_with(401, headers={"WWW-Authenticate": f'Basic realm="x", Bearer realm="{realm}",service="shop"'})


@pytest.mark.parametrize("media_type", [OCI_MANIFEST, DOCKER_MANIFEST])
def test_image_is_found_by_tag_and_digest_until_it_is_deleted(registry, repository, media_type):
    manifest = registry.push(repository, "v1", media_type)
    names = [f"{repository}:v1", f"{repository}@{manifest.digest}", f"{repository}:other@{manifest.digest}"]
    assert [check_anonymously(registry, name) for name in names] == ["present"] * 3
    registry.delete(repository, manifest)
    assert [check_anonymously(registry, name) for name in names] == ["missing"] * 3


@pytest.mark.parametrize(("index_type", "child_type"), [(OCI_INDEX, OCI_MANIFEST), (DOCKER_LIST, DOCKER_MANIFEST)])
def test_index_needs_its_platforms_but_not_its_attestation(registry, repository, index_type, child_type):
    platforms = ("unknown/unknown", "linux/arm64", "linux/amd64")
    children = {platform: registry.push(repository, media_type=child_type, build=platform) for platform in platforms}
    registry.push_index(repository, "v1", children, index_type)
    states = []
    for child in children.values():
        registry.delete(repository, child)
        states.append(check_anonymously(registry, f"{repository}:v1"))
    assert states == ["present", "incomplete", "missing"]


def test_index_is_downloaded_again_only_after_its_tag_has_moved(registry, repository):
    registry.push_index(repository, "v1", {"linux/amd64": registry.push(repository, build="first")})
    client = PROVIDER.open_registry(build_access(registry.url))
    image = parse_image(f"{registry.host}/{repository}:v1")
    manifest = client.check_image(image).manifest
    log = []
    with http_client.log_exchanges_to(log.append):
        assert client.check_image(image, manifest).manifest == manifest
    assert [line.split()[1] for line in log if line.startswith("→")] == ["HEAD", "HEAD"]
    rebuilt = registry.push(repository, build="second")
    registry.push_index(repository, "v1", {"linux/amd64": rebuilt})
    assert client.check_image(image, manifest).manifest.children == (rebuilt.digest,)


def test_unknown_repository_is_missing_only_where_none_can_be_hidden(registry, basic_registry, repository):
    assert check_anonymously(registry, f"{repository}:v1") == "missing"
    with pytest.raises(AccessDeniedError):
        check(build_access(basic_registry.url), f"{repository}:v1")


@pytest.mark.parametrize("registry_name", ["basic_registry", "token_registry"])
def test_private_registry_needs_the_right_password(request, registry, token_service, repository, registry_name):
    private_registry = request.getfixturevalue(registry_name)
    registry.push(repository, "v1")
    access = build_access(private_registry.url, token_url=token_service.url)
    assert [finding.level for finding in PROVIDER.check_connection(access)] == ["ok"]
    assert check(access, f"{repository}:v1") == "present"
    assert check(access, f"{repository}:v0") == "missing"
    wrong_access = build_access(private_registry.url, "another-password", token_url=token_service.url)
    assert [finding.level for finding in PROVIDER.check_connection(wrong_access)] == ["error"]
    for tag in ("v1", "v0"):
        with pytest.raises(AccessDeniedError):
            check(wrong_access, f"{repository}:{tag}")
        with pytest.raises(AccessDeniedError):
            check_anonymously(private_registry, f"{repository}:{tag}")


def test_anonymous_token_is_reused_within_a_repository(registry, token_registry, token_service, repository):
    registry.push(f"public/{repository}", "v1")
    token_service.requests.clear()
    client = AnonymousClient(token_registry.host)
    images = [parse_image(f"{token_registry.host}/public/{repository}:{tag}") for tag in ("v1", "v0")]
    assert [client.check_image(image).presence for image in images] == ["present", "missing"]
    assert [request.headers.get("authorization") for request in token_service.requests] == [None]


def test_password_is_not_sent_to_an_unconfigured_token_service(token_registry, token_service):
    token_service.requests.clear()
    (finding,) = PROVIDER.check_connection(build_access(token_registry.url))
    assert finding.level == "error"
    assert f"{token_service.url}/token" in finding.message
    assert token_service.requests == []


def test_token_service_must_pass_the_egress_policy(token_registry, token_service, monkeypatch):
    with pytest.raises(AccessDeniedError):  # a connection that this left open would bypass the policy
        check_anonymously(token_registry, "web:1")
    monkeypatch.setenv("OUTBOUND_ALLOW", token_registry.host)
    token_service.requests.clear()
    with pytest.raises(AddressBlockedError):
        check_anonymously(token_registry, "web:1")
    with pytest.raises(AddressBlockedError):
        check(build_access(token_registry.url, token_url=token_service.url))
    assert token_service.requests == []


def test_public_registry_cannot_name_an_allowed_private_host(monkeypatch):
    """No request is sent: the registry's address only has to be classified as public."""
    requests = []

    def send(request, *args, **kwargs):
        requests.append(request)
        return Response("registry", 401, {"www-authenticate": 'Bearer realm="https://127.0.0.1/token"'}, b"", 0)

    monkeypatch.setattr(http_client, "send", send)
    with pytest.raises(AccessDeniedError):
        AnonymousClient("93.184.215.14").check_image(WEB)
    assert [request.route.policy for request in requests] == [None, egress_policy.EgressPolicy()]


def test_docker_hub_is_reached_at_its_api_and_token_hosts(monkeypatch):
    requests = []
    responses = [
        Response("hub", 401, {"www-authenticate": 'Bearer realm="https://auth.docker.io/token",service="hub"'}, b"", 0),
        Response("hub", 200, {}, b'{"access_token": "abc"}', 0),
        Response("hub", 200, {"content-type": DOCKER_MANIFEST}, b"", 0),
    ]

    def send(request, *args, **kwargs):
        requests.append(request)
        return responses.pop(0)

    monkeypatch.setattr(http_client, "send", send)
    monkeypatch.setattr(egress_policy, "validate_url", lambda *args: None)  # it would resolve the name
    access = build_access("https://docker.io")
    image = parse_image("nginx")
    assert PROVIDER.covers_registry(access, image.registry)
    assert PROVIDER.open_registry(access).check_image(image).presence == "present"
    manifest_url = f"{DOCKER_HUB_URL}/v2/library/nginx/manifests/latest"
    token_url = "https://auth.docker.io/token?service=hub&scope=repository%3Alibrary%2Fnginx%3Apull"
    assert [request.url for request in requests] == [manifest_url, token_url, manifest_url]
    assert [request.headers.get("Authorization") for request in requests] == [None, BASIC_AUTHORISATION, "Bearer abc"]


def test_private_ca_is_trusted_only_if_configured(registry, storage, certificate_path, repository):
    registry.push(repository, "v1")
    with run_registry(storage, tls={"certificate": str(certificate_path), "key": str(certificate_path)}) as secure:
        url = f"https://{secure.host}"
        assert check(build_access(url, certificate=certificate_path.read_text()), f"{repository}:v1") == "present"
        with pytest.raises(NotSentError):
            check(build_access(url), f"{repository}:v1")


def test_https_registry_cannot_name_a_plain_http_token_service(serve, forbidden_server, tmp_path):
    server = serve(challenge_with(forbidden_server.url))
    certificate_path = write_certificate(tmp_path, "127.0.0.1")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate_path)
    server.wrap = lambda connection: context.wrap_socket(connection, server_side=True)
    url = f"https://127.0.0.1:{server.port}"
    with pytest.raises(InvalidResponseError):
        check(build_access(url, certificate=certificate_path.read_text(), token_url=forbidden_server.url))
    assert forbidden_server.requests == []


def test_runner_reaches_the_registry_and_its_token_service(
    registry, token_registry, token_service, repository, tmp_path, monkeypatch
):
    registry.push(repository, "v1")
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    runner = InProcessRunner(tmp_path)
    runner.configure(f'[http.registry]\nhosts = ["{token_registry.host}", "127.0.0.1:{token_service.port}"]')
    access = build_access(token_registry.url, runner=runner, token_url=token_service.url)
    assert check(access, f"{repository}:v1") == "present"
    assert check(access, f"{repository}:v0") == "missing"
    assert {job.read_only for job in runner.jobs} == {True}
    with pytest.raises(AccessDeniedError):
        check(build_access(token_registry.url, password="", runner=runner), f"{repository}:v1")


def test_redirect_to_another_host_carries_no_credentials(serve):
    mirror = serve(MANIFEST_RESPONSE)
    basic_challenge = respond_with(401, headers={"WWW-Authenticate": 'Basic realm="x"'})
    redirect = respond_with(307, headers={"Location": f"{mirror.url}/v2/web/manifests/1"})
    server = serve(respond_in_sequence(basic_challenge, redirect))
    assert check(build_access(server.url)) == "present"
    assert server.requests[-1].headers["authorization"] == BASIC_AUTHORISATION
    assert "authorization" not in mirror.requests[0].headers


def test_expired_token_is_replaced(serve):
    token_service = serve(respond_in_sequence(respond_with(200, {"token": "a"}), respond_with(200, {"token": "b"})))
    challenge = challenge_with(token_service.url)
    server = serve(respond_in_sequence(challenge, MANIFEST_RESPONSE, challenge, MANIFEST_RESPONSE))
    client = PROVIDER.open_registry(build_access(server.url, token_url=token_service.url))
    assert [client.check_image(WEB).presence for _ in range(2)] == ["present", "present"]
    assert server.requests[-1].headers["authorization"] == "Bearer b"


def test_rate_limit_is_reported_without_a_retry(serve):
    server = serve(respond_with(429, headers={"Retry-After": "120"}))
    with pytest.raises(RateLimitedError) as error:
        check(build_access(server.url))
    assert error.value.retry_seconds == 120
    assert len(server.requests) == 1


def serve_manifest(document):
    routes = {"HEAD /v2/web/manifests/1": respond_with(200), "GET /v2/web/manifests/1": respond_with(200, document)}
    return respond_by_route(routes)


@pytest.mark.parametrize(
    "responder",
    [
        respond_with(404),
        respond_with(403),
        respond_with(401),
        respond_with(503),
        respond_with(302),
        respond_with(302, headers={"Location": "/again"}),
        challenge_with(""),
        challenge_with("file:///token"),
        serve_manifest(b"<html>Sign in</html>"),
        serve_manifest({"ok": True}),
        serve_manifest({"manifests": []}),
        serve_manifest({"manifests": [{"digest": "../../other"}]}),
    ],
)
def test_doubtful_response_is_neither_present_nor_missing(serve, responder):
    with pytest.raises(ProviderError):
        check(build_access(serve(responder).url))


@pytest.mark.parametrize(
    ("url", "connection_settings", "registry_host", "is_covered"),
    [
        ("https://GHCR.io:443", {}, "ghcr.io", True),
        ("https://ghcr.io", {}, "ghcr.io:5000", False),
        ("https://ghcr.io", {}, "ghcr.io.example", False),
        ("https://cache.example/hub", {"registry": "index.docker.io"}, "docker.io", True),
        ("https://cache.example/hub", {"registry": "index.docker.io"}, "cache.example", False),
    ],
)
def test_connection_covers_only_its_registry(url, connection_settings, registry_host, is_covered):
    assert PROVIDER.covers_registry(ConnectionConfig(url, connection_settings, {}), registry_host) is is_covered
