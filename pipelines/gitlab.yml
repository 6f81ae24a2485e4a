# Two job templates: .portal-gate fails unless a version may be deployed; .portal-register records the deployment.
# Set PORTAL_URL and PORTAL_TOKEN (masked) under Settings, CI/CD, Variables.
#
# Other variables. Their defaults are in the script, because job-level variables would override your global ones.
#   PORTAL_COMMIT       the commit that is deployed; default: CI_COMMIT_SHA
#   PORTAL_VERSION      the name of the release, not a branch name; default: the tag if there is one, else the commit SHA
#   PORTAL_SERVICE      the slug, if the portal has more than one service
#   PORTAL_ENVIRONMENT  the name, if the service has more than one production environment
#   PORTAL_REFERENCE    the hosting provider's deployment ID; required by .portal-register
.portal:
  image: python:3.13-alpine
  before_script:
    - PORTAL_COMMIT="${PORTAL_COMMIT:-$CI_COMMIT_SHA}"
    - if [ "$PORTAL_COMMIT" = "$CI_COMMIT_SHA" ]; then tag="${CI_COMMIT_TAG:-}"; else tag=""; fi
    - PORTAL_VERSION="${PORTAL_VERSION:-${tag:-$PORTAL_COMMIT}}"
    - wget -q -O /tmp/rollback-portal.pyz "${PORTAL_URL%/}/rollback-portal.pyz"
    - set -- ${PORTAL_SERVICE:+--service "$PORTAL_SERVICE"} ${PORTAL_ENVIRONMENT:+--environment "$PORTAL_ENVIRONMENT"}

.portal-gate:
  extends: .portal
  script:
    - python /tmp/rollback-portal.pyz gate "$@" --commit "$PORTAL_COMMIT" -- "$PORTAL_VERSION"

.portal-register:
  extends: .portal
  script:
    - python /tmp/rollback-portal.pyz register "$@" --reference "$PORTAL_REFERENCE" --commit "$PORTAL_COMMIT" --author "$GITLAB_USER_LOGIN" -- "$PORTAL_VERSION"
