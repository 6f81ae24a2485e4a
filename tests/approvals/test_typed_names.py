"""An approver confirms a destructive plan with the name that the page shows, or with the slug."""

import pytest

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.joint_votes import VoteScope
from apps.approvals.requests.votes import require_acceptance
from apps.core.exceptions import ALLOWED, InvalidInputError
from apps.deployments.models import Service

ONE_SERVICE = {"derrimut": "Derrimut Platform"}
TWO_SERVICES = {"api": "Orders, returns", "web": "Client app"}


def build_terms(names_by_slug):
    requests = [
        ApprovalRequest(service=Service(slug=slug, name=name), confirmation_text=slug)
        for slug, name in names_by_slug.items()
    ]
    return requests[0] if len(requests) == 1 else VoteScope(ALLOWED, confirmations=requests * 2)


@pytest.mark.parametrize(
    ("services", "typed"),
    [
        (ONE_SERVICE, "Derrimut"),
        (ONE_SERVICE, " derrimut \u00a0PLATFORM "),
        ({"cafe": "Zoë’s café – EU"}, "zoe's cafe - eu"),
        ({"cafe": "Zoe's"}, "Zoe’s"),
        ({"shop": "商店"}, "商店"),
        (TWO_SERVICES, "api, web"),
        (TWO_SERVICES, "web,orders, returns"),
        ({"site": "Web", "web": "Website"}, "site, web"),
    ],
)
def test_names_and_slugs_are_accepted(services, typed):
    terms = build_terms(services)
    require_acceptance(terms, [], typed)
    require_acceptance(terms, [], terms.confirmation_name)


@pytest.mark.parametrize(
    ("services", "typed"),
    [
        (ONE_SERVICE, ""),
        (ONE_SERVICE, "Platform"),
        (ONE_SERVICE, "Derrimut Platform Admin"),
        (ONE_SERVICE, "Derrimut Platform, Client app"),
        ({"cpp": "C++ API"}, "C API"),
        ({"comma": ","}, ""),
        (TWO_SERVICES, "Client app"),
        (TWO_SERVICES, "Client app, web"),
    ],
)
def test_other_text_is_refused_with_the_name_to_type(services, typed):
    terms = build_terms(services)
    with pytest.raises(InvalidInputError) as refusal:
        require_acceptance(terms, [], typed)
    assert refusal.value.extra["service_name"] == ", ".join(sorted(services.values()))
    assert refusal.value.extra["confirm"] == ", ".join(services)
