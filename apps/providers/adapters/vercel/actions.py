"""Action definitions for the Vercel adapter."""

from __future__ import annotations

from dataclasses import replace

from rollback_portal.sdk.contract import Action, IdempotencyClass, Parameter, Reversibility, Risk

ROLLBACK = Action(
    name="rollback",
    title="Roll production back",
    parameters=(Parameter("deployment", "Deployment", help="The id of a deployment that has served production."),),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Promote the deployment that was live before; new releases then go live automatically again.",
    usual_seconds=5,
    gives_up_seconds=180,
    settle_seconds=3,
    inverse="promote",
    reversibility=Reversibility.AUTOMATIC,
    serves_traffic=True,
)
PROMOTE = replace(
    ROLLBACK,
    name="promote",
    title="Put a deployment into production",
    parameters=(
        Parameter(
            "deployment",
            "Deployment",
            help="The id of a production deployment. Promoting the one that is live ends the pin of a rollback.",
        ),
    ),
    undo="Roll production back to the deployment that was live before.",
    inverse="rollback",
)
SWITCH_ALIAS = Action(
    name="switch_alias",
    title="Switch one address to a deployment",
    parameters=(
        Parameter("alias", "Address", help="One host name, such as app.example.com."),
        Parameter("deployment", "Deployment", help="The id of a deployment that is built: blue or green."),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Switch the address to the deployment that it served before.",
    usual_seconds=3,
    gives_up_seconds=120,
    settle_seconds=2,
    inverse="switch_alias",
    reversibility=Reversibility.AUTOMATIC,
    serves_traffic=True,
)
REDEPLOY = Action(
    name="redeploy",
    title="Build a deployment again and make it live",
    parameters=(
        Parameter("deployment", "Deployment", help="The id of the production deployment whose source is built again."),
        Parameter(
            "until",
            "Done when it is",
            kind="choice",
            required=False,
            choices=("live", "built"),
            help="live (the default), or built, where a later step uses promote_build. Production that was rolled back "
            "takes no new build automatically.",
        ),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Roll production back to the deployment that was live before; the new build stays in the list.",
    usual_seconds=120,
    gives_up_seconds=1800,
    settle_seconds=5,
    changes_release=True,
)
BUILD = replace(
    REDEPLOY,
    name="build",
    title="Build a branch for production, and keep it back",
    parameters=(Parameter("branch", "Branch", help="Its newest commit is built. Promote it with promote_build."),),
    undo="Nothing has to be undone: nobody gets the build before it is promoted.",
    changes_release=False,
)
PROMOTE_BUILD = replace(
    PROMOTE,
    name="promote_build",
    title="Put the build that this run has made into production",
    parameters=(),
    serves_traffic=False,  # the build's ID is not known in advance
    changes_release=True,
)
RESTORE_VARIABLE = Action(
    name="put_variable_back",
    title="Put an environment variable back",
    parameters=(
        Parameter("variable", "Variable", help="Its name, such as SHARE_SIGNING_KEY_ID."),
        Parameter(
            "deployment",
            "Deployment",
            required=False,
            help="The id of a deployment that was built with the wanted value. Left empty, it is the newest one that "
            "was built with another value than now: the value from before the variable was changed.",
        ),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Put the value of the deployment that was live before back, where that one has it; else enter it at Vercel.",
    usual_seconds=3,
    gives_up_seconds=60,
    settle_seconds=2,
    inverse="put_variable_back",
    reversibility=Reversibility.AUTOMATIC,
)
MAINTENANCE_ON = Action(
    name="maintenance_on",
    title="Send every visitor to the maintenance page",
    parameters=(
        Parameter(
            "page",
            "Page",
            required=False,
            help="A path of the project or an https address; /maintenance.html when empty. It has to be there already.",
        ),
        Parameter(
            "let_through",
            "Let through",
            kind="list",
            required=False,
            help="Paths that go on working, such as /health or /api/webhooks/*.",
        ),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Switch maintenance off.",
    usual_seconds=4,
    gives_up_seconds=120,
    settle_seconds=2,
    inverse="maintenance_off",
    reversibility=Reversibility.AUTOMATIC,
)
MAINTENANCE_OFF = replace(
    MAINTENANCE_ON,
    name="maintenance_off",
    title="Let visitors in again",
    parameters=(),
    undo="Switch maintenance on.",
    inverse="maintenance_on",
)
PAUSE = Action(
    name="pause",
    title="Pause the project",
    parameters=(),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Serve the project again.",
    usual_seconds=3,
    gives_up_seconds=120,
    settle_seconds=2,
    inverse="unpause",
    reversibility=Reversibility.AUTOMATIC,
)
UNPAUSE = replace(
    PAUSE, name="unpause", title="Serve the paused project again", undo="Pause the project.", inverse="pause"
)
HOLD_RELEASES = Action(
    name="hold_releases",
    title="Hold new releases back until somebody promotes one",
    parameters=(),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Promote a deployment, or switch “Auto-assign Custom Production Domains” on in the project's settings.",
    usual_seconds=2,
    gives_up_seconds=30,
    settle_seconds=2,
)
STOP_ROLLING_RELEASE = replace(
    HOLD_RELEASES,
    name="stop_rolling_release",
    title="Stop the rolling release",
    parameters=(
        Parameter(
            "deployment",
            "Deployment",
            required=False,
            help="The one that the release brings. Left empty, it is that of the release under way.",
        ),
    ),
    undo="Promote the deployment again; new releases then go live automatically again.",
    usual_seconds=5,
    gives_up_seconds=180,
)
FINISH_ROLLING_RELEASE = replace(
    STOP_ROLLING_RELEASE,
    name="finish_rolling_release",
    title="Give everybody the deployment of the rolling release",
    undo="Roll production back to the deployment from before the release.",
)
CONTINUE_ROLLING_RELEASE = replace(
    FINISH_ROLLING_RELEASE,
    name="continue_rolling_release",
    title="Let the rolling release go on to its next stage",
    parameters=(
        *STOP_ROLLING_RELEASE.parameters,
        Parameter("percent", "Share", kind="number", required=False, help="Filled in by the plan: that of the stage."),
    ),
    undo="Stop the rolling release; Vercel cannot go one stage back.",
)
CUT_OFF_PAGES = replace(
    HOLD_RELEASES,
    name="cut_off_pages",
    title="Cut off open pages from an old deployment",
    parameters=(
        Parameter(
            "deployment", "Deployment", help="The id of the deployment whose server open pages must no longer use."
        ),
    ),
    undo="Nothing has to be undone: deployments that are made later are protected again.",
)
ACTIONS = (
    ROLLBACK,
    PROMOTE,
    SWITCH_ALIAS,
    REDEPLOY,
    BUILD,
    PROMOTE_BUILD,
    RESTORE_VARIABLE,
    MAINTENANCE_ON,
    MAINTENANCE_OFF,
    PAUSE,
    UNPAUSE,
    HOLD_RELEASES,
    CUT_OFF_PAGES,
    STOP_ROLLING_RELEASE,
    CONTINUE_ROLLING_RELEASE,
    FINISH_ROLLING_RELEASE,
)
