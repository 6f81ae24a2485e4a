"""Read-only connection check: is the Resend API key valid, and is the sender's domain verified?"""

from __future__ import annotations

from apps.providers.adapters.resend.client import fetch_domain_statuses
from rollback_portal.sdk.contract import ConnectionConfig, Finding, ProviderError
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.shared.emails import get_sender_domain

TEST_DOMAIN = "resend.dev"
QUOTA_HEADERS = ("x-resend-daily-quota", "x-resend-monthly-quota")


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Provider errors are reported as findings, not raised."""
    sender = access.settings.get("sender", "")
    domain = get_sender_domain(sender)
    if not domain:
        return [Finding("error", f"The sender “{sanitise_text(sender)}” is not a mail address. Correct it.", "sender")]
    try:
        response, status_by_domain = fetch_domain_statuses(access)
    except ProviderError as error:
        return [Finding("error", str(error), "sign-in")]
    if status_by_domain is None:
        message = "Signed in; the key may send and nothing else, as it should be."
        return [Finding("ok", message, "sign-in"), _unverifiable_domain_finding(domain), *_describe_limits(response)]
    findings = [Finding("ok", "Signed in.", "sign-in"), _check_sender_domain(domain, status_by_domain)]
    message = "The key may do everything in Resend; one with “Sending access” for this domain is enough."
    return [*findings, Finding("warning", message, "rights"), *_describe_limits(response)]


def _unverifiable_domain_finding(domain: str) -> Finding:
    message = f"A key that may only send cannot ask whether {domain} is verified: look in Resend, or send a test mail."
    return Finding("warning", message, "domain")


def _check_sender_domain(domain: str, status_by_domain: dict[str, str]) -> Finding:
    if domain == TEST_DOMAIN:
        message = f"{TEST_DOMAIN} is Resend's domain for tests: it mails only the address of the account's owner."
        return Finding("warning", message, "domain")
    status = status_by_domain.get(domain)
    if status == "verified":
        return Finding("ok", f"The domain {domain} is verified.", "domain")
    if status is None:
        return Finding("error", f"Resend knows no domain {domain}. Add and verify it there.", "domain")
    message = f"The domain {domain} is not verified ({status}), so Resend refuses its mails. Verify it there."
    return Finding("error", message, "domain")


def _describe_limits(response: Response) -> list[Finding]:
    """Report limits from the response headers. The quota headers are undocumented and may be absent."""
    findings = []
    if limit := response.headers.get("ratelimit-limit"):
        message = f"Resend takes {sanitise_text(limit)} requests a second from this team; a batch is one."
        findings.append(Finding("ok", message, "limits"))
    for header in QUOTA_HEADERS:
        if usage := response.headers.get(header):
            findings.append(
                Finding("ok", f"Resend's {header.split('-')[2]} quota: {sanitise_text(usage)} used.", "quota")
            )
    return findings
