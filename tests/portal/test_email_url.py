"""Parsing EMAIL_URL into email backend settings."""

import pytest
from django.core.exceptions import ImproperlyConfigured
from django.core.mail import send_mail
from django.utils.module_loading import import_string

from rollback_portal.environment import SMTP_OAUTH_OPTIONS, parse_email_url
from rollback_portal.sdk.shared.smtp_oauth import REQUIRED_OPTIONS


def test_empty_url_uses_file_backend() -> None:
    assert parse_email_url("").backend.endswith("filebased.EmailBackend")


def test_smtp_uses_starttls_by_default() -> None:
    config = parse_email_url("smtp://portal%40example.com:p%2Fw@mail.example.com")
    assert (config.host, config.port, config.starttls, config.tls) == ("mail.example.com", 587, True, False)
    assert (config.user, config.password) == ("portal@example.com", "p/w")
    assert config.backend.endswith("smtp.EmailBackend")
    assert parse_email_url("smtp://localhost:25?starttls=no").starttls is False


def test_smtps_uses_implicit_tls() -> None:
    config = parse_email_url("smtps://mail.example.com")
    assert (config.port, config.starttls, config.tls) == (465, False, True)


def test_email_provider_url_selects_backend_and_settings() -> None:
    config = parse_email_url("mailgun://?api_key=k%2B1&sender_domain=mg.example.com")
    assert import_string(config.backend).esp_name == "Mailgun"
    assert config.anymail_settings == {"MAILGUN_API_KEY": "k+1", "MAILGUN_SENDER_DOMAIN": "mg.example.com"}
    assert "k+1" not in repr(config)
    with pytest.raises(ImproperlyConfigured, match="EMAIL_URL has no credentials"):
        parse_email_url("postmark://")


@pytest.mark.parametrize("url", ["mail.example.com:587", "smtp://", "imap://mail.example.com", "smtp://host:port"])
def test_malformed_url_is_rejected(url: str) -> None:
    with pytest.raises(ImproperlyConfigured, match="Invalid EMAIL_URL"):
        parse_email_url(url)


def test_oauth_options_match_the_sdk() -> None:
    assert {method: ("user", *names) for method, names in SMTP_OAUTH_OPTIONS.items()} == REQUIRED_OPTIONS


@pytest.mark.parametrize(
    "url",
    [
        "smtp://ops@mail.example.com?authentication=other&client_secret=hunter22",
        "smtp://ops@mail.example.com?authentication=google&client_id=app&client_secret=hunter22",
        "smtp://mail.example.com?authentication=microsoft&tenant=t&client_id=app&client_secret=hunter22",
        "smtp://ops@mail.example.com?authentication=microsoft&tenant=t&client_id=app&client_secret=hunter22&starttls=no",
    ],
)
def test_incomplete_oauth_url_is_rejected_without_its_secret(url: str) -> None:
    with pytest.raises(ImproperlyConfigured, match="Invalid EMAIL_URL") as error:
        parse_email_url(url)
    assert "hunter22" not in str(error.value)


def test_config_hides_smtp_secrets() -> None:
    query = "authentication=microsoft&tenant=t&client_id=app&client_secret=hunter22"
    assert "hunter22" not in repr(parse_email_url(f"smtp://ops:hunter22@mail.example.com?{query}"))


def test_email_file_keeps_a_long_link_whole(settings, tmp_path):
    settings.EMAIL_BACKEND, settings.EMAIL_FILE_PATH = parse_email_url("").backend, tmp_path
    link = f"https://portal.example/reset/{'a1' * 60}/?next=1"

    send_mail("Reset your password", f"Open → {link}", None, ["user@example.com"])

    (path,) = tmp_path.iterdir()
    assert f"Open → {link}" in path.read_text()
