"""Action definitions for the Vercel adapter."""

from __future__ import annotations

from dataclasses import replace

from rollback_portal.sdk.contract import (
    Action,
    CommandLine,
    IdempotencyClass,
    Parameter,
    ResourceKind,
    Reversibility,
    Risk,
)

ACCOUNT_OPTIONS = "--cwd --team -S -T -t"
ROLLBACK_COMMAND = CommandLine(
    "vercel|vc rollback [{deployment}]",
    "Roll back production on Vercel",
    unless={"deployment": "status"},
    switches="--yes -y",
    ignored_options=ACCOUNT_OPTIONS,
    instructions="Run {command}, or in Vercel: Project → Deployments → {deployment} → “…” → Instant Rollback.",
    exact=True,
)
PROMOTE_COMMAND = CommandLine(
    "vercel|vc promote {deployment}",
    "Promote the rollback target on Vercel",
    unless={"deployment": "status"},
    switches="--prod --yes -y",
    ignored_options=ACCOUNT_OPTIONS,
    instructions="Run {command}, or in Vercel: Project → Deployments → {deployment} → “…” → Promote.",
)
ROLLBACK = Action(
    name="rollback",
    title="Roll back production",
    parameters=(Parameter("deployment", "Deployment", help="The ID of a previous production deployment."),),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Promote the previously live deployment. Auto-promotion is turned on, unless your team had it off.",
    usual_seconds=5,
    timeout_seconds=180,
    settle_seconds=3,
    inverse="promote",
    reversibility=Reversibility.AUTOMATIC,
    serves_traffic=True,
    commands=(
        ROLLBACK_COMMAND,
        replace(
            PROMOTE_COMMAND,
            title=ROLLBACK_COMMAND.title,
            note="Unlike a promotion, a rollback turns auto-promotion off.",
        ),
    ),
)
PROMOTE = replace(
    ROLLBACK,
    name="promote",
    title="Promote a deployment to production",
    parameters=(
        Parameter(
            "deployment",
            "Deployment",
            help="A production deployment ID. Promoting the live deployment unblocks releases after a rollback.",
        ),
    ),
    undo="Roll back production to the previously live deployment.",
    inverse="rollback",
    commands=(PROMOTE_COMMAND,),
)
SWITCH_ALIAS = Action(
    name="switch_alias",
    title="Point a domain to a deployment",
    parameters=(
        Parameter("alias", "Domain", help="A single hostname, such as app.example.com."),
        Parameter("deployment", "Deployment", help="The ID of a ready deployment (blue or green)."),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Point the domain back to its previous deployment.",
    usual_seconds=3,
    timeout_seconds=120,
    settle_seconds=2,
    inverse="switch_alias",
    reversibility=Reversibility.AUTOMATIC,
    serves_traffic=True,
    commands=(
        CommandLine("vercel|vc alias set {deployment} {alias}", "Point the domain[ {alias}] to the rollback target"),
        CommandLine(
            "vercel|vc alias {deployment} {alias}",
            "Point the domain[ {alias}] to the rollback target",
            unless={"deployment": "ls|list|rm|remove|set"},
        ),
    ),
)
REDEPLOY = Action(
    name="redeploy",
    title="Redeploy to production",
    parameters=(
        Parameter(
            "deployment",
            "Deployment",
            help="The ID of the production deployment to rebuild.",
            resource=ResourceKind.DEPLOYMENT,
        ),
        Parameter(
            "until",
            "Wait until",
            kind="choice",
            required=False,
            choices=("live", "built"),
            help="live (default), or built if a later step uses promote_build. After a rollback, new builds do "
            "not go live automatically.",
        ),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Roll back production to the previously live deployment. The new build is not deleted.",
    usual_seconds=120,
    timeout_seconds=1800,
    settle_seconds=5,
    changes_release=True,
)
BUILD = replace(
    REDEPLOY,
    name="build",
    title="Create a staged production build from a branch",
    parameters=(
        Parameter(
            "branch",
            "Branch",
            help="Builds the branch's latest commit. Promote the build with promote_build.",
            resource=ResourceKind.BRANCH,
        ),
    ),
    undo="No undo needed. The build receives no traffic until it is promoted.",
    changes_release=False,
)
PROMOTE_BUILD = replace(
    PROMOTE,
    name="promote_build",
    title="Promote this run's build to production",
    parameters=(),
    serves_traffic=False,  # the build's ID is not known in advance
    changes_release=True,
    commands=(),
)
RESTORE_VARIABLE = Action(
    name="roll_back_variable",
    title="Restore an environment variable",
    parameters=(
        Parameter(
            "variable",
            "Variable",
            help="The variable name, such as PAYMENTS_API_URL.",
            resource=ResourceKind.VARIABLE,
        ),
        Parameter(
            "deployment",
            "Deployment",
            required=False,
            help="The ID of a deployment built with the value to restore. Defaults to the latest deployment built "
            "with a different value from the current one.",
            resource=ResourceKind.DEPLOYMENT,
        ),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Restore the value from the previously live deployment. If that deployment does not have the value, set "
    "it in Vercel.",
    usual_seconds=3,
    timeout_seconds=60,
    settle_seconds=2,
    inverse="roll_back_variable",
    reversibility=Reversibility.AUTOMATIC,
)
MAINTENANCE_ON = Action(
    name="maintenance_on",
    title="Turn on maintenance mode",
    parameters=(
        Parameter(
            "page",
            "Maintenance page",
            required=False,
            help="The path or HTTPS URL of an existing page that all visitors are redirected to. Defaults to "
            "/maintenance.html.",
        ),
        Parameter(
            "excluded_paths",
            "Excluded paths",
            kind="list",
            required=False,
            help="Paths that remain available, such as /health or /api/webhooks/*.",
        ),
    ),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Turn off maintenance mode.",
    usual_seconds=4,
    timeout_seconds=120,
    settle_seconds=2,
    inverse="maintenance_off",
    reversibility=Reversibility.AUTOMATIC,
)
MAINTENANCE_OFF = replace(
    MAINTENANCE_ON,
    name="maintenance_off",
    title="Turn off maintenance mode",
    parameters=(),
    undo="Turn on maintenance mode.",
    inverse="maintenance_on",
)
PAUSE = Action(
    name="pause",
    title="Pause the project",
    parameters=(),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Resume the project.",
    usual_seconds=3,
    timeout_seconds=120,
    settle_seconds=2,
    inverse="unpause",
    reversibility=Reversibility.AUTOMATIC,
)
UNPAUSE = replace(PAUSE, name="unpause", title="Resume the project", undo="Pause the project.", inverse="pause")
HOLD_RELEASES = Action(
    name="hold_releases",
    title="Turn off auto-promotion of new releases",
    parameters=(),
    risk=Risk.DISRUPTIVE,
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Promote a deployment, or turn on “Auto-assign Custom Production Domains” in the project settings.",
    usual_seconds=2,
    timeout_seconds=30,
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
            help="The deployment being rolled out. Defaults to that of the active rolling release.",
        ),
    ),
    undo="Promote the deployment again. This also turns auto-promotion back on.",
    usual_seconds=5,
    timeout_seconds=180,
)
FINISH_ROLLING_RELEASE = replace(
    STOP_ROLLING_RELEASE,
    name="finish_rolling_release",
    title="Complete the rolling release",
    undo="Roll back production to the deployment that was live before the release.",
)
CONTINUE_ROLLING_RELEASE = replace(
    FINISH_ROLLING_RELEASE,
    name="continue_rolling_release",
    title="Advance the rolling release to the next stage",
    parameters=(
        *STOP_ROLLING_RELEASE.parameters,
        Parameter(
            "percent",
            "Traffic percentage",
            kind="number",
            required=False,
            help="Set automatically to the next stage's percentage.",
        ),
    ),
    undo="Stop the rolling release. Vercel cannot return to a previous stage.",
)
DRAIN_RELEASE = replace(
    HOLD_RELEASES,
    name="drain_release",
    title="Move active sessions off an old deployment",
    parameters=(
        Parameter("deployment", "Deployment", help="The ID of the deployment that active sessions must stop using."),
    ),
    undo="The portal does not move the threshold back. Only newer deployments keep skew protection.",
    manual_instructions="Once the fix is live, in Vercel: Deployments → the fix → “…” → Skew Protection Threshold → "
    "Set.",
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
    replace(
        HOLD_RELEASES,
        manual_instructions="In Vercel: Settings → Environments → Production. Disable “Auto-assign Custom Production "
        "Domains”.",
    ),
    DRAIN_RELEASE,
    STOP_ROLLING_RELEASE,
    CONTINUE_ROLLING_RELEASE,
    FINISH_ROLLING_RELEASE,
)
