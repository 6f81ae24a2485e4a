"""Vercel: builds that a run makes and promotes, and what the project's settings make of a move."""

from dataclasses import replace

import pytest

from apps.providers.adapters.vercel.provider import Vercel
from apps.providers.registry import provider
from apps.providers.simulation import Simulators
from rollback_portal.sdk.contract import Access, Call, Proof, ProviderError, Seen, Sending
from tests.providers.conftest import Connect, Serve
from tests.providers.raw import answer, routed
from tests.providers.simulators import accounts

LIVE, BEFORE = "dpl_7Qm2xVtR", "dpl_4Hc9nWbK"
NAME = "SHARE_SIGNING_KEY_ID"
BACK = Call("put_variable_back", {"variable": NAME})
AGAIN = Call("redeploy", {"deployment": LIVE, "until": "built"})
PROMOTE_BUILD = Call("promote_build", {})


@pytest.fixture
def vercel() -> Vercel:
    """The adapter."""
    found = provider("vercel")
    assert isinstance(found, Vercel)
    return found


@pytest.fixture
def access(connect: Connect) -> Access:
    """The access to the simulator."""
    return connect("vercel")


@pytest.fixture
def sending(sending: Sending) -> Sending:
    """An attempt of a run that has a name."""
    return replace(sending, run="run-1")


@pytest.fixture
def account(simulators: Simulators) -> accounts.Vercel:
    """The same account by another hand."""
    return accounts.Vercel(simulators)


def put(account: accounts.Vercel, value: str, name: str = NAME) -> None:
    """Change a production variable by another hand."""
    listed = account("GET", "/v10/projects/prj_portal/env?target=production").json()["envs"]
    number = next(one["id"] for one in listed if one["key"] == name)
    assert account("PATCH", f"/v9/projects/prj_portal/env/{number}", {"value": value}).status == 200


def test_output_that_was_built_elsewhere_is_not_built_again(vercel: Vercel, serve: Serve) -> None:
    pages = {
        "GET /v13/deployments/dpl_1": answer(200, {"id": "dpl_1", "name": "portal", "prebuilt": True}),
        "GET /v9/projects/prj_1": answer(200, {"id": "prj_1", "targets": {"production": {"id": "dpl_1"}}}),
    }
    here = Access(serve(routed(pages)).url, {"project_id": "prj_1"}, {"token": "vercel-token"})
    ((level, text),) = vercel.settle(here, Call("redeploy", {"deployment": "dpl_1"})).told
    assert (level, "takes the same output again" in text) == ("warning", True)


def test_a_variable_gets_the_value_from_before_its_own_change(
    vercel: Vercel, access: Access, account: accounts.Vercel
) -> None:
    """The live release was built with 2, the one before with 1; then somebody changed the variable twice."""
    put(account, "wrong")
    put(account, "worse")
    settled = vercel.settle(access, BACK)
    assert settled.parameters == {"deployment": LIVE}
    assert [level for level, _ in settled.told] == ["ok", "warning"]
    assert BEFORE in settled.told[1][1]


def test_a_variable_that_came_with_the_live_release_gets_the_value_of_the_one_before(
    vercel: Vercel, access: Access
) -> None:
    assert vercel.settle(access, BACK).parameters == {"deployment": BEFORE}
    named = Call("put_variable_back", {"variable": NAME, "deployment": "dpl_9Gk4hVsJ"})
    assert vercel.settle(access, named).parameters == {}


@pytest.mark.parametrize(
    ("name", "why"), [("MAIL_API_KEY", "never tells its value"), ("PUBLIC_API_URL", "have the same PUBLIC_API_URL")]
)
def test_it_is_said_beforehand_that_people_have_to_enter_a_value(
    vercel: Vercel, access: Access, sending: Sending, simulators: Simulators, name: str, why: str
) -> None:
    call = Call("put_variable_back", {"variable": name})
    with pytest.raises(ProviderError, match=why):
        vercel.settle(access, call)
    assert vercel.apply(access, call, sending).needs_operator
    assert simulators.journal("vercel") == []


def test_the_build_of_a_run_goes_live_on_a_production_that_was_rolled_back(
    vercel: Vercel, access: Access, sending: Sending, simulators: Simulators
) -> None:
    vercel.apply(access, Call("rollback", {"deployment": BEFORE}), sending)
    simulators.advance(30)
    assert (
        "takes no new build automatically" in vercel.settle(access, Call("redeploy", {"deployment": LIVE})).told[0][1]
    )
    vercel.apply(access, AGAIN, sending)
    simulators.advance(30)
    assert vercel.verify(access, AGAIN, sending).proof is Proof.SATISFIED
    assert vercel.observe(access, PROMOTE_BUILD, sending).seen is Seen.OTHER
    assert vercel.apply(access, PROMOTE_BUILD, replace(sending, run="another run")).message.startswith(
        "Vercel lists no"
    )
    vercel.apply(access, PROMOTE_BUILD, sending)
    simulators.advance(30)
    assert vercel.verify(access, PROMOTE_BUILD, sending).proof is Proof.SATISFIED
    assert vercel.live(access).reference not in (LIVE, BEFORE)


def test_a_build_of_a_branch_waits_though_new_releases_go_live_by_themselves(
    vercel: Vercel, access: Access, sending: Sending, simulators: Simulators
) -> None:
    fix = Call("build", {"branch": "hotfix/1"})
    commit = {"repository": "motion-mavericks/portal", "branch": "hotfix/1", "message": "Fix share links"}
    simulators.do("github", "branch", **commit)
    vercel.apply(access, fix, sending)
    simulators.advance(30)
    seen = vercel.verify(access, fix, sending)
    assert seen.proof is Proof.SATISFIED
    assert "Fix share links" in seen.message
    assert vercel.live(access).reference == LIVE


def test_what_is_merged_is_built_and_reaches_visitors(
    vercel: Vercel, access: Access, sending: Sending, simulators: Simulators
) -> None:
    asked = Call("replaced", {"deployment": LIVE})
    assert vercel.examine(access, asked).holds is False
    simulators.do("github", "commit", repository="motion-mavericks/portal", branch="main", message="Fix share links")
    assert vercel.examine(access, asked).holds is False
    simulators.advance(30)
    assert vercel.examine(access, asked).holds is True
    vercel.apply(access, Call("rollback", {"deployment": BEFORE}), sending)
    simulators.advance(30)
    assert vercel.examine(access, asked).holds is False


def test_new_releases_are_held_back_again_after_a_promotion(
    vercel: Vercel, access: Access, sending: Sending, simulators: Simulators, account: accounts.Vercel
) -> None:
    simulators.do("vercel", "configure", project="prj_portal", autoAssignCustomDomains=False)
    promote = Call("promote", {"deployment": BEFORE})
    assert "hold_releases" in vercel.settle(access, promote).told[0][1]
    vercel.apply(access, promote, sending)
    simulators.advance(30)
    vercel.apply(access, Call("hold_releases", {}), sending)
    assert account("GET", "/v9/projects/prj_portal").json()["autoAssignCustomDomains"] is False


def test_open_pages_are_named_and_cut_off_from_the_old_release(
    vercel: Vercel, access: Access, sending: Sending, simulators: Simulators
) -> None:
    back, cut = Call("rollback", {"deployment": BEFORE}), Call("cut_off_pages", {"deployment": LIVE})
    assert vercel.settle(access, back).told == ()
    assert vercel.observe(access, cut).seen is Seen.DESIRED
    simulators.do("vercel", "configure", project="prj_portal", skewProtectionMaxAge=43200)
    assert f"go on using {LIVE} for up to 12 hours" in vercel.settle(access, back).told[0][1]
    vercel.apply(access, cut, sending)
    assert vercel.verify(access, cut, sending).proof is Proof.SATISFIED
