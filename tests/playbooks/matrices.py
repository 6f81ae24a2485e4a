"""Three styles of decision matrix."""

from apps.playbooks.file_format.parser import parse
from apps.playbooks.matrix.matrix import MatrixRow, build_matrix

STEPS = "steps: [{name: Look, check: {path: /}}]\n"

BY_SYMPTOM = (
    f"""version: 1
slug: vercel-rollback
name: Vercel rollback
decisions:
  - {{issue: Site completely down, wrong: [outage], severity: P0, respond_minutes: 0}}
  - {{issue: Security vulnerability, wrong: [security], severity: P0}}
  - {{issue: Payment 100% failing, wrong: [payments], severity: P0}}
  - {{issue: Auth completely broken, wrong: [sign-in], severity: P0}}
  - {{issue: Error rate >10%, wrong: [errors], above_percent: 10, severity: P1}}
  - {{issue: Major feature broken, wrong: [feature], above_percent: 50, severity: P1}}
  - {{issue: Performance degradation, wrong: [slow], severity: P1}}
{STEPS}""",
    f"""version: 1
slug: database-restore
name: Database restore
decisions: [{{issue: Database corruption, wrong: [data], severity: P0}}]
{STEPS}""",
    f"""version: 1
slug: hotfix
name: Hotfix
kind: forward
decisions:
  - {{issue: Major feature broken, wrong: [feature], above_percent: 50, severity: P1, choose: hotfix}}
  - {{issue: Performance degradation, wrong: [slow], severity: P1, choose: hotfix}}
  - {{issue: Minor feature broken, wrong: [feature], up_to_percent: 10, severity: P2, choose: hotfix}}
  - {{issue: UI/UX issues, wrong: [appearance], severity: P2, choose: later}}
{STEPS}""",
)

BY_AFFECTED_USERS = (
    f"""version: 1
slug: blue-green
name: Blue-green switch
decisions: [{{issue: Critical, above_percent: 50, severity: P0, respond_minutes: 0}}]
{STEPS}""",
    f"""version: 1
slug: feature-flag
name: Feature flag
decisions:
  - {{issue: High, above_percent: 10, up_to_percent: 50, severity: P1, respond_minutes: 5}}
  - {{issue: Medium, above_percent: 1, up_to_percent: 10, severity: P2, respond_minutes: 15}}
  - {{issue: Low, up_to_percent: 1, severity: P3, respond_minutes: 60, choose: later}}
{STEPS}""",
)

# Any one criterion is sufficient.
ANY_CRITERION = (
    f"""version: 1
slug: dashboard-rollback
name: Dashboard rollback
decisions:
  - {{issue: A fix needs more than 4 hours, wrong: [feature], fix_above_minutes: 240, severity: P2}}
  - {{issue: Operations are significantly impacted, wrong: [feature], above_percent: 25, severity: P2}}
  - {{issue: There is no workaround, wrong: [feature], no_workaround: true, severity: P2}}
{STEPS}""",
)


def parse_matrix(*texts: str) -> tuple[MatrixRow, ...]:
    """Return the combined decision matrix of these playbooks."""
    return build_matrix(parse(text) for text in texts)
