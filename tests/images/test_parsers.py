"""The parsers of image names and authentication challenges. The Hypothesis profile fixes the seed."""

from urllib.parse import urlsplit

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rollback_portal.runner.compose.images import ImageName
from rollback_portal.sdk.image_names import parse_image
from rollback_portal.sdk.shared.oci.challenges import Challenge, parse_challenges

DIGEST = "sha256:" + "a" * 64
COMPONENTS = st.from_regex(r"[a-z0-9]{1,6}([_-][a-z0-9]{1,4})?", fullmatch=True)
REGISTRIES = st.sampled_from(["ghcr.io", "localhost", "localhost:5000", "10.0.0.1:5000", "[::1]:5000", "r:80"])
TAGS = st.from_regex(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,10}", fullmatch=True)
NAME_FRAGMENTS = st.sampled_from([*"/:@.?#%\\ \n-_aA1é", "..", "docker.io", "library", "r.io", "web", DIGEST])
TOKENS = st.from_regex(r"[a-z][a-z_]{0,7}", fullmatch=True)
VALUES = st.text(st.characters(min_codepoint=32, max_codepoint=126), max_size=20)
CHALLENGES = st.builds(Challenge, TOKENS, st.dictionaries(TOKENS, VALUES, max_size=4))


@pytest.mark.parametrize(
    ("name", "canonical_name"),
    [
        ("nginx", "docker.io/library/nginx:latest"),
        ("nginx:1.27", "docker.io/library/nginx:1.27"),
        ("docker.io/nginx", "docker.io/library/nginx:latest"),
        ("index.docker.io/library/nginx", "docker.io/library/nginx:latest"),
        ("registry-1.docker.io/shop/web:V1", "docker.io/shop/web:V1"),
        ("shop/web", "docker.io/shop/web:latest"),
        ("docker.io/shop.example/web", "docker.io/shop.example/web:latest"),
        ("localhost:5000", "docker.io/library/localhost:5000"),
        ("localhost/web", "localhost/web:latest"),
        ("GHCR.io:443/shop/web:1", "ghcr.io/shop/web:1"),
        (f"registry:5000/web:1@{DIGEST}", f"registry:5000/web@{DIGEST}"),
    ],
)
def test_defaults_are_applied(name, canonical_name):
    assert parse_image(name).canonical_name == canonical_name


@pytest.mark.parametrize(
    "name",
    [
        "",
        "Web",
        "web:",
        "web@",
        "web@sha256:1",
        f"web:@{DIGEST}",
        DIGEST,
        "r.io/../web",
        "r.io//web",
        "u@r.io/web",
        "a" * 700,
    ],
)
def test_invalid_name_is_rejected(name):
    with pytest.raises(ValueError, match="invalid"):
        parse_image(name)


@given(REGISTRIES, st.lists(COMPONENTS, min_size=1, max_size=3), TAGS, st.sampled_from(["", DIGEST]))
def test_parsing_inverts_formatting(registry, components, tag, digest):
    repository = "/".join(components)
    image = parse_image(f"{registry}/{repository}:{tag}" + (f"@{digest}" if digest else ""))
    assert (image.registry, image.repository, image.tag, image.digest) == (registry, repository, tag, digest)
    assert image.manifest_reference == (digest or tag)


@given(st.sampled_from(["", "docker.io/", "index.docker.io/library/", "ghcr.io/"]), COMPONENTS, st.just("") | TAGS)
def test_runner_identifies_the_same_image(prefix, component, tag):
    name = f"{prefix}{component}:{tag}" if tag else f"{prefix}{component}"
    assert ImageName.parse(parse_image(name).canonical_name).key == ImageName.parse(name).key


@given(st.lists(NAME_FRAGMENTS, max_size=8).map("".join))
def test_any_text_is_rejected_or_stays_within_its_repository(name):
    try:
        image = parse_image(name)
    except ValueError:
        return
    path = f"/v2/{image.repository}/manifests/{image.manifest_reference}"
    url = urlsplit(f"https://{image.registry}{path}")
    assert (url.netloc, url.path) == (image.registry, path)
    assert {"", ".", ".."}.isdisjoint(path.split("/")[1:])
    assert parse_image(image.canonical_name).canonical_name == image.canonical_name


@pytest.mark.parametrize(
    ("header", "challenges"),
    [
        (
            'Bearer realm="https://a/t",scope="r:a:pull,push"',
            [Challenge("bearer", {"realm": "https://a/t", "scope": "r:a:pull,push"})],
        ),
        (
            "BEARER Realm = https://a/t?x=1 , service=s",
            [Challenge("bearer", {"realm": "https://a/t?x=1", "service": "s"})],
        ),
        (
            'Basic realm="Bearer realm=x", Negotiate',
            [Challenge("basic", {"realm": "Bearer realm=x"}), Challenge("negotiate")],
        ),
        ('Bearer realm="a", realm="b"', [Challenge("bearer", {"realm": "a"})]),
        ('realm="a"', []),
        ("", []),
    ],
)
def test_challenge_syntax(header, challenges):
    assert parse_challenges(header) == challenges


def format_challenge(challenge, separator):
    parameters = []
    for name, value in challenge.parameters.items():
        escaped_value = value.replace("\\", "\\\\").replace('"', '\\"')
        parameters.append(f'{name}="{escaped_value}"')
    return f"{challenge.scheme.title()} {separator.join(parameters)}"


@given(st.lists(CHALLENGES, max_size=3), st.sampled_from([",", ", ", " ,\t"]))
def test_challenge_parsing_inverts_formatting(challenges, separator):
    header = separator.join(format_challenge(challenge, separator) for challenge in challenges)
    assert parse_challenges(header) == challenges


@given(st.text(st.sampled_from('aB=", \\\t\né')))
def test_any_header_parses_to_a_stable_form(header):
    challenges = parse_challenges(header)
    assert parse_challenges(", ".join(format_challenge(challenge, ",") for challenge in challenges)) == challenges
