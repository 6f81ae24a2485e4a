"""A catalogue with the actions of contract version 1, as the providers declare them."""

from apps.playbooks.definition.catalogue import Catalogue, ProviderAction, build_provider_catalogue
from rollback_portal.sdk.contract import Action, IdempotencyClass, Parameter, Risk
from tests.adapters.support.foreign import ForeignProvider


def build_action(name, *parameters, risk=Risk.DISRUPTIVE, **overrides):
    """Build a class A action with text parameters, which are required unless they end in `?`."""
    return Action(
        name=name,
        title=name.replace("_", " "),
        parameters=tuple(
            Parameter(parameter.rstrip("?"), parameter, required=not parameter.endswith("?"))
            for parameter in parameters
        ),
        risk=risk,
        idempotency_class=IdempotencyClass.ABSOLUTE,
        undo="",
        **{"usual_seconds": 10, "timeout_seconds": 120} | overrides,
    )


ACTIONS = {
    "hosting": (
        build_action("rollback", "deployment", serves_traffic=True),
        build_action("promote", "deployment", serves_traffic=True),
    ),
    "flags": (build_action("flags_off", "flags", inverse="flags_on"), build_action("flags_on", "flags")),
    "cache": (
        build_action("delete_prefix", "prefix", risk=Risk.DESTRUCTIVE),
        build_action("flush", risk=Risk.DESTRUCTIVE, lost="all"),
    ),
    "chat": (build_action("post", "text", "channel?", risk=Risk.SAFE),),
    "paging": (
        build_action("trigger", "summary", risk=Risk.SAFE),
        build_action("note", "incident?", "content", risk=Risk.SAFE),
    ),
}
CATALOGUE = Catalogue(
    actions_by_use=tuple(
        (f"{role}.{role_action.name}", (ProviderAction("any", "Any", role_action),))
        for role, actions in sorted(ACTIONS.items())
        for role_action in actions
    ),
    checks_by_use=build_provider_catalogue([ForeignProvider()]).checks_by_use,
)
