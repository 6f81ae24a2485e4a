# Four job templates: .portal-gate fails unless a version may be deployed; .portal-register records the deployment;
# .portal-smoke-test runs your test and reports its result, in an image that also has python3;
# .portal-verify waits for the verdict, and fails unless the release is verified.
# Set PORTAL_URL and PORTAL_TOKEN (masked) under Settings, CI/CD, Variables.
#
# Other variables. Their defaults are in the script, because job-level variables would override your global ones.
#   PORTAL_COMMIT       the commit that is deployed; default: CI_COMMIT_SHA
#   PORTAL_VERSION      the name of the release, not a branch name; default: the tag if there is one, else the commit SHA
#   PORTAL_SERVICE      the slug, if the portal has more than one service
#   PORTAL_ENVIRONMENT  the name, if the service has more than one production environment
#   PORTAL_IMAGE_DIGEST the image's digest, as sha256:… or IMAGE@sha256:…, which tells builds of one commit apart
#   PORTAL_FIXES        the rollback whose fault this release fixes, such as RB-7; .portal-gate lifts only its block
#   PORTAL_REFERENCE    the hosting provider's deployment ID, if you know it
#   PORTAL_MIGRATION    the release's migrations as ID:KIND[:reversible], separated by spaces, or none
#   PORTAL_DATA_LOSS    one sentence that says what data a rollback of this release would lose
#   PORTAL_GOOD         true marks the deployment as known good
#   PORTAL_SMOKE_TEST   the shell command that .portal-smoke-test runs, such as npx playwright test smoke
#   PORTAL_TEST_NAME    the name of that test, if a release has several
#   PORTAL_TEST_TIMEOUT how long that test may run; default: 10m
#   PORTAL_TIMEOUT      how long .portal-verify waits, such as 90s, 45m or 2h; default: 1h
#   PORTAL_IF_UNREACHABLE  continue lets .portal-gate and .portal-register pass with a warning after a connection
#                       failure, a timeout or HTTP 502 to 504, and .portal-smoke-test run unreported; default: fail
#   PORTAL_ALLOW_HTTP   true allows a plain HTTP PORTAL_URL on a network that you trust, such as inside a cluster
.portal:
  image: python:3.15-alpine
  before_script:
    - |
      secure_url='^(https://|http://(localhost|127(\.[0-9]+){3}|\[::1\])(:[0-9]+)?(/|$))'
      if [ "${PORTAL_ALLOW_HTTP:-}" != true ] && ! printf '%s\n' "${PORTAL_URL:-}" | grep -Eiq "$secure_url"; then
        echo "PORTAL_URL must start with https://, because this job downloads code and sends a token."
        echo "To use plain HTTP on a network that you trust, such as inside a cluster, set PORTAL_ALLOW_HTTP=true."
        exit 2
      fi
    - PORTAL_COMMIT="${PORTAL_COMMIT:-$CI_COMMIT_SHA}"
    - if [ "$PORTAL_COMMIT" = "$CI_COMMIT_SHA" ]; then tag="${CI_COMMIT_TAG:-}"; else tag=""; fi
    - PORTAL_VERSION="${PORTAL_VERSION:-${tag:-$PORTAL_COMMIT}}"
    - |
      case "${PORTAL_IF_UNREACHABLE:-fail}" in
        continue) policy=--if-unreachable=continue ;;
        fail) policy="" ;;
        *) echo "Invalid PORTAL_IF_UNREACHABLE $PORTAL_IF_UNREACHABLE: expected fail or continue."; exit 2 ;;
      esac
      # Like the CLI, this follows no redirect and exits with 4 for an outage. wget would follow one to plain HTTP.
      download() {
        python3 - "${PORTAL_URL%/}/rollback-portal.pyz" /tmp/rollback-portal.pyz <<'EOF'
      import errno, http.client, pathlib, sys, urllib.error, urllib.request

      class NoRedirects(urllib.request.HTTPRedirectHandler):
          def redirect_request(self, request, response, code, message, headers, url):
              sys.exit(f"The portal redirects to {url}. Set PORTAL_URL to the portal's final address.")

      request = urllib.request.Request(sys.argv[1], headers={"User-Agent": "rollback-portal"})
      try:
          client = urllib.request.build_opener(NoRedirects).open(request, timeout=30).read()
      except (OSError, http.client.HTTPException) as error:
          print(f"Could not download the CLI: {error}")
          if isinstance(error, urllib.error.HTTPError):
              sys.exit(4 if error.code in (502, 503, 504) else 1)
          cause = getattr(error, "reason", error)
          has_no_route = getattr(cause, "errno", None) in (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EHOSTDOWN)
          sys.exit(4 if has_no_route or isinstance(cause, (ConnectionError, TimeoutError)) else 1)
      pathlib.Path(sys.argv[2]).write_bytes(client)
      EOF
      }
      download || { sleep 4; download; } || {
        status=$?
        if [ "$status" != 4 ] || [ -z "$policy" ] || [ -z "${PORTAL_SKIPPABLE_COMMAND:-}" ]; then exit "$status"; fi
        if [ "$PORTAL_SKIPPABLE_COMMAND" = smoke-test ]; then
          echo "Warning: The portal is unreachable, so the smoke test is not reported."
          exec env -u PORTAL_TOKEN sh -ec "${PORTAL_SMOKE_TEST:?}"
        fi
        echo "Warning: The portal is unreachable, so $PORTAL_SKIPPABLE_COMMAND was skipped."
        exit 0
      }
    - set -- ${PORTAL_SERVICE:+--service "$PORTAL_SERVICE"} ${PORTAL_ENVIRONMENT:+--environment "$PORTAL_ENVIRONMENT"}

.portal-gate:
  extends: .portal
  variables:
    PORTAL_SKIPPABLE_COMMAND: gate
  script:
    - python /tmp/rollback-portal.pyz gate "$@" $policy ${PORTAL_FIXES:+--fixes "$PORTAL_FIXES"} ${PORTAL_IMAGE_DIGEST:+--image-digest "$PORTAL_IMAGE_DIGEST"} --commit "$PORTAL_COMMIT" -- "$PORTAL_VERSION"

.portal-register:
  extends: .portal
  variables:
    PORTAL_SKIPPABLE_COMMAND: register
  script:
    - set -f  # split the list of migrations without expanding wildcards
    - for migration in ${PORTAL_MIGRATION:-}; do set -- "$@" "--migration=$migration"; done
    - set -- "$@" ${PORTAL_DATA_LOSS:+"--data-loss=$PORTAL_DATA_LOSS"}
    - |
      case "${PORTAL_GOOD:-false}" in
        true) set -- "$@" --good ;;
        false) ;;
        *) echo "Invalid PORTAL_GOOD $PORTAL_GOOD: expected true or false."; exit 2 ;;
      esac
    - python /tmp/rollback-portal.pyz register "$@" $policy ${PORTAL_IMAGE_DIGEST:+--image-digest "$PORTAL_IMAGE_DIGEST"} --reference "${PORTAL_REFERENCE:-}" --commit "$PORTAL_COMMIT" --author "$GITLAB_USER_LOGIN" -- "$PORTAL_VERSION"

.portal-smoke-test:
  extends: .portal
  variables:
    PORTAL_SKIPPABLE_COMMAND: smoke-test
  script:
    - python3 /tmp/rollback-portal.pyz smoke-test "$@" $policy --commit "$PORTAL_COMMIT" --name "${PORTAL_TEST_NAME:-}" --link "${CI_JOB_URL:-}" --timeout "${PORTAL_TEST_TIMEOUT:-10m}" "$PORTAL_VERSION" -- sh -ec "${PORTAL_SMOKE_TEST:?}"

.portal-verify:
  extends: .portal
  script:
    - python /tmp/rollback-portal.pyz verify "$@" --commit "$PORTAL_COMMIT" --wait ${PORTAL_TIMEOUT:+--timeout "$PORTAL_TIMEOUT"} -- "$PORTAL_VERSION"
