"""Decides who may use the demo's shortcuts: one-click sign-in, the demo bar and the demo controls."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache, lru_cache
from ipaddress import ip_address

from django.conf import settings
from django.contrib.auth.hashers import check_password
from django.db.models import Exists, OuterRef, QuerySet
from django.http import HttpRequest
from django.http.request import split_domain_port

from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.demo import people
from apps.demo.teams import TEAMS
from apps.timeline.isolation.row_security import unrestricted
from rollback_portal.instance import demo_progress

PASSWORD_FILE, SIGN_INS_FILE = "demo-password", "demo-sign-ins.txt"
PROXY_HEADERS = ("Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-IP")


@dataclass(frozen=True)
class DemoAccount:
    """A seeded account that is still active."""

    email: str
    name: str
    role: str
    role_name: str
    team_name: str


def is_running_demo() -> bool:
    """Return True if this instance was started as a demo and has not been retired."""
    return settings.MODE == "demo" and (settings.DATA_DIR / PASSWORD_FILE).exists()


def load_progress() -> demo_progress.DemoProgress | None:
    """Return the progress of a demo's first start, or None if nothing is being prepared."""
    return demo_progress.load(settings.DATA_DIR) if settings.MODE == "demo" else None


def has_controls(person: Person) -> bool:
    """Return True if `person` may use the demo controls: a member of a demo team who can see internal details."""
    return (
        is_running_demo()
        and any(team.slug == person.organisation.slug for team in TEAMS)
        and bool(may(person, SEE_INTERNAL))
    )


def list_shared_people(team_slug: str) -> dict[str, Person]:
    """Return the team's people that a visitor may act as, by role. Empty outside a running demo.

    An account is no longer shared once it has its own password, a second factor, single sign-on or another membership.
    """
    if not is_running_demo():
        return {}
    password = read_password()
    with unrestricted():
        return {
            person.email.partition("@")[0]: person
            for person in _select_candidates().filter(organisation__slug=team_slug)
            if person.user and _matches_hash(password, person.user.password)
        }


@cache
def _select_candidates() -> QuerySet[Person]:
    """Build the query once, because every page runs it. Filter the result, so that its rows are never cached."""
    other_memberships = Person.objects.filter(user=OuterRef("user"), active=True).exclude(pk=OuterRef("pk"))
    candidates = people.get_original_people().filter(
        ~Exists(other_memberships), user__authenticator=None, user__socialaccount=None
    )
    return candidates.select_related("user", "organisation").order_by("created_at")


@lru_cache(maxsize=128)
def _matches_hash(password: str, password_hash: str) -> bool:
    """Cached, because hashing is slow by design. The seeded accounts share one hash."""
    return check_password(password, password_hash)


def read_password() -> str:
    return (settings.DATA_DIR / PASSWORD_FILE).read_text().strip()


def get_password_for(request: HttpRequest) -> str:
    """Return the demo password if the request comes directly from this machine, otherwise ""."""
    return read_password() if is_running_demo() and _is_local(request) else ""


def list_accounts() -> list[DemoAccount]:
    """Return the active seeded accounts, in the order of TEAMS."""
    with unrestricted():
        active_emails = set(people.get_original_people().values_list("email", flat=True))
        roles = Role.objects.filter(organisation__slug__in=[team.slug for team in TEAMS])
        role_names = {
            (team, slug): name for team, slug, name in roles.values_list("organisation__slug", "slug", "name")
        }
    accounts = []
    for team in TEAMS:
        for role, name in team.people.items():
            email = f"{role}@{team.slug}.example"
            if email in active_emails:
                role_name = role_names.get((team.slug, role), role)
                accounts.append(DemoAccount(email, name, role, role_name, team.name))
    return accounts


def _is_local(request: HttpRequest) -> bool:
    """Return True if the request comes directly from this machine.

    The Host header is checked too, since a tunnel or a DNS rebinding attack also connects from the loopback address.
    """
    domain, _ = split_domain_port(request.get_host())
    host = domain.strip("[]")  # an IPv6 address is in brackets
    is_proxied = any(header in request.headers for header in PROXY_HEADERS)
    is_local_host = host in ("localhost", "0.0.0.0") or _is_loopback(host)  # noqa: S104 # only compared
    return is_local_host and _is_loopback(request.META.get("REMOTE_ADDR", "")) and not is_proxied


def _is_loopback(address: str) -> bool:
    try:
        return ip_address(address).is_loopback
    except ValueError:
        return False
