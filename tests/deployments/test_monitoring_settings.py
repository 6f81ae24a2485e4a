"""Editing an environment's monitoring settings and secret headers."""

import random

import pytest
from cryptography.fernet import Fernet
from django.utils import timezone

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment, MonitoredPath, MonitoringChange, MonitoringHeaders
from apps.deployments.services import lifecycle
from apps.deployments.services.monitored_paths import clean_paths
from apps.deployments.services.monitoring_settings import apply_change, load_headers
from apps.deployments.views import MonitoringForm
from apps.health.samples.source_changes import get_error_threshold_at
from apps.providers.connections import key_rotation
from apps.timeline.models import Event
from tests.providers.factories import ConnectionFactory
from tests.support.clients import make_api_client, sign_in

ENVIRONMENTS_PATH = "/api/v1/services/portal/environments"
FORM_PATH = "/services/portal/production/change/"
SITE = "https://shop.example.com"
SECRET = "bypass-4f53cda18c2b"
DEFAULTS = {
    "paths": [],
    "required_text": {},
    "interval_seconds": 10,
    "error_threshold_percent": 1,
    "warm_up_seconds": 0,
    "static": False,
    "continuous": True,
    "notifies_outages": True,
    "header_names": [],
}


@pytest.fixture
def patch(production, ada):
    api = make_api_client(ada)
    return lambda **body: api.patch(f"{ENVIRONMENTS_PATH}/production", body, "application/json")


def list_changes():
    return [event.details for event in Event.objects.filter(kind="environment.changed").order_by("seq")]


@pytest.mark.parametrize(
    ("lines", "paths"),
    [
        (["/a", "a", " /a ", "", "/a#top"], ("/a",)),
        (["/a\r\n- /b", "/c, /d /e?ids=1,2"], ("/a", "/b", "/c", "/d", "/e?ids=1,2")),
        ([SITE, f"{SITE}/a?b=1", "http://www.SHOP.example.com/c", "shop.example.com/d"], ("/", "/a?b=1", "/c", "/d")),
        (["/größe", "/gr%C3%B6%C3%9Fe", "/a b"], ("/gr%C3%B6%C3%9Fe", "/a%20b")),
        (["/a,/b;/c", "robots.txt", "Home", "@shop"], ("/a", "/b", "/c", "/robots.txt", "/Home", "/@shop")),
        (["/login?next=https://shop.example.com/"], ("/login?next=https://shop.example.com/",)),
    ],
)
def test_paths_are_accepted_as_people_write_them(lines, paths):
    assert clean_paths(lines, SITE) == paths
    assert clean_paths(paths, SITE) == paths


@pytest.mark.parametrize(
    "line",
    [
        "//other.example",
        "https://other.example/a",
        "/https://other.example",
        f"{SITE}.other.example/",
        f"{SITE}:8443/",
        f"{SITE}@other.example/",
        "/\\other.example",
        "/a/../b",
        "/%2e%2e/b",
        "/a\x00",
        "/" + "a" * 300,
        " ".join(f"/{number}" for number in range(11)),
    ],
)
def test_path_outside_the_site_or_the_limits_is_rejected(line):
    with pytest.raises(InvalidInputError):
        clean_paths([line], SITE)


def test_pasted_list_gives_only_its_paths():
    rng = random.Random(0)
    markers = ["", "1. ", "2)\t", "(3) ", "- ", "• ", "•", "– ", "  * [x] ", "☐ "]
    wrappers = ["{}", "GET {}", '"{}"', "'{}'", "`{}`", "`GET {}`", "“{}”", f"<{SITE}{{}}>", f"[A page]({SITE}{{}})"]
    suffixes = ["", ",", ";", " # the /old page", "\t// note", "\n# Pages", "\n```", "\r\n"]
    for _ in range(300):
        paths = rng.sample(["/", "/cart", "/v1.2/a-b", "/a?ids=1,2", "/a?to=/b,/c", "/a;v=1"], 3)
        lines = [rng.choice(markers) + rng.choice(wrappers).format(path) + rng.choice(suffixes) for path in paths]
        assert clean_paths([MonitoredPath(line, "") for line in lines], SITE) == tuple(paths), lines


@pytest.mark.parametrize(
    "line",
    [
        "POST /cart",
        "/cart - basket",
        "/cart basket",
        "Cart: /cart",
        "Paths:",
        "Pages",
        "1.",
        "1./a",
        '/a"',
        "---",
        "b.example/a",
    ],
)
def test_ambiguous_line_is_named(line):
    with pytest.raises(InvalidInputError, match=f"“{line}” is not a path"):
        clean_paths(["/products", MonitoredPath(line, "")], SITE)


def test_full_url_is_made_relative_to_a_public_url_with_a_path():
    assert clean_paths([f"{SITE}/app/orders"], f"{SITE}/app") == ("/orders",)
    with pytest.raises(InvalidInputError):
        clean_paths([f"{SITE}/application"], f"{SITE}/app")


def test_api_creates_an_environment_with_settings(production, ada):
    body = {"name": "europe", "public_url": SITE, "monitoring": {"paths": ["cart"], "headers": {"X-Bypass": SECRET}}}

    response = make_api_client(ada).post(ENVIRONMENTS_PATH, body, "application/json")

    assert response.json()["monitoring"] == DEFAULTS | {"paths": ["/cart"], "header_names": ["X-Bypass"]}


def test_patch_keeps_omitted_settings_and_records_each_change(patch):
    patch(monitoring={"paths": ["/cart"], "warm_up_seconds": 90, "continuous": False})
    patch(monitoring={"paths": ["cart"]})
    response = patch(monitoring={"error_threshold_percent": 0, "interval_seconds": 60})

    assert response.json()["monitoring"] == DEFAULTS | {
        "paths": ["/cart"],
        "warm_up_seconds": 90,
        "continuous": False,
        "error_threshold_percent": 0,
        "interval_seconds": 60,
    }
    assert [(details["changes"], details["sources"]) for details in list_changes()] == [
        ("monitored paths /cart, warm-up 90s, checks only around releases and incidents", ["monitoring"]),
        ("check interval 60s, error threshold 0%", ["monitoring"]),
    ]


def test_past_charts_keep_the_threshold_of_their_time(production, patch):
    times = []
    for percent in (5, 0):
        times.append(timezone.now())
        patch(monitoring={"error_threshold_percent": percent})
    production.refresh_from_db()

    assert [get_error_threshold_at(production, at) for at in (*times, timezone.now(), None)] == [1, 5, 0, 0]


def test_api_rejects_invalid_settings_without_quoting_a_secret(patch):
    patch(public_url=SITE)
    invalid_settings = [
        {"interval_seconds": 1},
        {"interval_seconds": True},
        {"error_threshold_percent": float("nan")},
        {"error_threshold_percent": 101},
        {"warm_up_seconds": 3601},
        {"paths": ["//other.example"]},
        {"headers": {"Host": SECRET}},
        {"headers": {"transfer-encoding": SECRET}},
        {"headers": {"X-Bypass": f"{SECRET}\r\nX-Other: 1"}},
        {"headers": {"X-Bypass": ""}},
        {"headers": {"X-Bypass": SECRET, "x-bypass": SECRET}},
        {"headers": {f"Bearer {SECRET}": "1"}},
        {"headers": {"X-Bypass": [SECRET]}},
        {"headers": f"X-Bypass: {SECRET}"},
    ]
    for monitoring in invalid_settings:
        response = patch(monitoring=monitoring)
        assert response.status_code in (400, 422), monitoring
        assert SECRET not in response.content.decode()
    assert patch().json()["monitoring"] == DEFAULTS


@pytest.mark.parametrize("value", [float("nan"), True])
def test_lifecycle_rejects_what_is_not_a_number(production, ada, value):
    with pytest.raises(InvalidInputError):
        lifecycle.change_environment(production, by=ada, monitoring=MonitoringChange(error_threshold_percent=value))


def test_headers_are_encrypted_and_survive_key_rotation(production, patch, settings):
    old_key, new_key = Fernet.generate_key().decode(), Fernet.generate_key().decode()
    settings.ENCRYPTION_KEYS = [old_key]
    response = patch(public_url=SITE, monitoring={"headers": {"X-Bypass": SECRET}})
    settings.ENCRYPTION_KEYS = [new_key, old_key]
    key_rotation.reencrypt_all()
    settings.ENCRYPTION_KEYS = [new_key]

    production.refresh_from_db()
    assert (
        SECRET
        not in f"{response.content} {list_changes()} {production.probe_settings} {MonitoringHeaders.objects.values()}"
    )
    headers = load_headers(production)
    assert headers.values == {"X-Bypass": SECRET}
    assert headers.applies_to(f"{SITE}:443/cart")
    for url in ("http://shop.example.com/", "https://www.shop.example.com/", f"{SITE}:8443/", f"{SITE}@other.example/"):
        assert not headers.applies_to(url)


def test_headers_are_removed_on_request_or_with_another_origin(patch):
    patch(public_url=SITE, monitoring={"headers": {"X-Bypass": SECRET}})
    assert patch(public_url=f"{SITE}/app").json()["monitoring"]["header_names"] == ["X-Bypass"]

    assert patch(public_url="https://other.example.com").json()["monitoring"]["header_names"] == []
    assert "secret headers removed because the public URL has another origin" in list_changes()[-1]["changes"]

    patch(monitoring={"headers": {"X-Bypass": SECRET}})
    assert patch(monitoring={"headers": {}}).json()["monitoring"]["header_names"] == []
    assert not MonitoringHeaders.objects.exists()


def test_form_saves_settings_and_never_shows_a_header_value(production, ada):
    browser = sign_in(ada)
    fields = {
        "public_url": SITE,
        "monitoring_paths": f"cart\r\n{SITE}/search?q=a",
        "monitoring_continuous": "False",
        "monitoring_error_threshold_percent": "0.1234567",
        "monitoring_headers": f"Authorization: Bearer {SECRET}",
    }
    for invalid in ({"monitoring_paths": "//other.example"}, {"monitoring_interval_seconds": "nan"}):
        page = browser.post(FORM_PATH, fields | invalid)
        assert list(page.context["form"].errors) == list(invalid)
        assert SECRET not in page.text
        assert "Enter them again" in page.text

    assert browser.post(FORM_PATH, fields).status_code == 302

    production.refresh_from_db()
    assert (production.monitoring.paths, production.monitoring.is_continuous) == (("/cart", "/search?q=a"), False)
    assert load_headers(production).values == {"Authorization": f"Bearer {SECRET}"}
    page = browser.get(FORM_PATH)
    assert SECRET not in page.text
    shown_values = {field.name: field.value() for field in page.context["form"] if field.value() is not None}
    for unchanged in (shown_values, {"public_url": SITE}):
        assert browser.post(FORM_PATH, unchanged).status_code == 302
    assert len(list_changes()) == 1

    page = browser.post(FORM_PATH, {"public_url": "https://other.example.com"}, follow=True)
    assert "The secret headers were removed, because the public URL has another origin." in page.text


def test_pages_suggest_paths_and_a_schedule_for_a_database_that_scales_to_zero(production, ada, patch, simulators):
    browser = sign_in(ada)
    patch(public_url=SITE)
    assert "data-no-paths" in browser.get("/services/portal/").text
    assert "data-scales-to-zero" not in browser.get(FORM_PATH).text

    database = ConnectionFactory(organisation=production.organisation, provider="neon", simulators=simulators)
    production.connections.create(organisation=production.organisation, role="database", connection=database)
    assert "data-scales-to-zero" in browser.get(FORM_PATH).text

    patch(monitoring={"paths": ["/cart"], "continuous": False})
    assert "data-scales-to-zero" not in browser.get(FORM_PATH).text
    assert "data-no-paths" not in browser.get("/services/portal/").text


def test_required_text_survives_a_client_that_does_not_know_it(patch):
    paths = [{"path": "cart", "contains": " Your\ncart"}, {"path": "/a", "contains": "A"}, "/b"]
    settings = patch(monitoring={"paths": paths}).json()["monitoring"]
    assert (settings["paths"], settings["required_text"]) == (["/cart", "/a", "/b"], {"/cart": "Your cart", "/a": "A"})
    del settings["header_names"]
    for change in (settings | {"paths": ["/cart"]}, {"paths": ["/cart", "/a"]}, {"static": True}):
        assert patch(monitoring=change).json()["monitoring"]["required_text"] == {"/cart": "Your cart"}


@pytest.mark.parametrize("change", [{"paths": [{"path": "/", "contains": None}]}, {"required_text": {}}])
def test_removing_required_text_is_a_monitoring_change(patch, change):
    patch(monitoring={"paths": [{"path": "/", "contains": "Shop"}]})
    assert patch(monitoring=change).json()["monitoring"]["required_text"] == {}
    assert (list_changes()[-1]["changes"], list_changes()[-1]["sources"]) == ("required text removed", ["monitoring"])


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"paths": [{"path": "/", "contains": "a" * 201}]}, "paths"),
        ({"paths": [{"path": "", "contains": "a"}]}, "paths"),
        ({"paths": [{"path": "/", "contains": "a"}, {"path": "/", "contains": "b"}]}, "paths"),
        ({"paths": [{"path": "/", "contain": "a"}]}, "paths.0.contain"),
        ({"required_text": {"/other": "a"}}, "required_text"),
    ],
)
def test_invalid_required_text_is_rejected(patch, change, field):
    response = patch(monitoring=change)
    assert (response.status_code, response.json()["field"]) == (422, f"monitoring.{field}")


@pytest.mark.parametrize(
    ("lines", "text"),
    [
        ("/a contains Box contains /b", "Box contains /b"),
        ('- a Contains: "Your cart"', "Your cart"),
        ('/a contains "status": "ok"', '"status": "ok"'),
        (f'{SITE}/a\r\n/a contains “"items"”', '"items"'),
        ("/a", None),
    ],
)
def test_form_reads_required_text_and_its_own_rendering(lines, text):
    environment = Environment(probe_settings={"paths": ["/a"], "required_text": {"/a": "Old"}})
    for _ in range(2):
        form = MonitoringForm(environment, {"monitoring_paths": lines})
        assert form.is_valid()
        monitoring = apply_change(environment.monitoring, form.get_monitoring_change(), SITE)
        assert (monitoring.paths, monitoring.required_text.get("/a")) == (("/a",), text)
        environment.probe_settings = monitoring.to_stored()
        lines = MonitoringForm(environment).initial["monitoring_paths"]


def test_outage_notifications_are_audited_and_change_no_measurement(production, ada, patch):
    revision = production.monitoring_revision
    for change in ({"notifies_outages": False}, {"notifies_outages": False}, {}):
        assert patch(monitoring=change).json()["monitoring"]["notifies_outages"] is False

    browser = sign_in(ada)
    values = {
        field.name: field.value() for field in browser.get(FORM_PATH).context["form"] if field.value() is not None
    }
    assert values["monitoring_notifies_outages"] is False
    assert browser.post(FORM_PATH, values | {"monitoring_notifies_outages": True}).status_code == 302

    production.refresh_from_db()
    assert (production.notifies_outages, production.monitoring_revision, list_changes()) == (True, revision, [])
    changes = Event.objects.filter(kind="environment.outage_notifications_changed", actor=ada).order_by("seq")
    assert [event.details["state"] for event in changes] == ["off", "on"]
