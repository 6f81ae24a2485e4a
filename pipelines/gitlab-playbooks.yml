# Two job templates: .portal-playbooks-check runs on merge requests; .portal-playbooks-push runs on the default branch.
# Set PORTAL_URL and these tokens (masked) under Settings, CI/CD, Variables.
#   PORTAL_CHECK_TOKEN  a service token with the read scope
#   PORTAL_PUSH_TOKEN   a personal token with the write scope, or the admin scope to publish; protect this variable
#
# Other variables. Their defaults are in the script, because job-level variables would override your global ones.
#   PORTAL_PLAYBOOKS    the folder of playbook files, or one file; default: playbooks
#   PORTAL_STRICT       true to fail the check on warnings
#   PORTAL_PUBLISH      true to publish the drafts or request their review
#   PORTAL_MESSAGE      the change description when publishing; default: the file and commit
#   PORTAL_REASON       why new warnings are acceptable when publishing, as CODE=TEXT or TEXT
#   PORTAL_ALLOW_HTTP   true allows a plain HTTP PORTAL_URL on a network that you trust, such as inside a cluster
.portal-playbooks:
  image: python:3.15-alpine
  before_script:
    - |
      secure_url='^(https://|http://(localhost|127(\.[0-9]+){3}|\[::1\])(:[0-9]+)?(/|$))'
      if [ "${PORTAL_ALLOW_HTTP:-}" != true ] && ! printf '%s\n' "${PORTAL_URL:-}" | grep -Eiq "$secure_url"; then
        echo "PORTAL_URL must start with https://, because this job downloads code and sends a token."
        echo "To use plain HTTP on a network that you trust, such as inside a cluster, set PORTAL_ALLOW_HTTP=true."
        exit 2
      fi
    - |
      for flag in "${PORTAL_STRICT:-false}" "${PORTAL_PUBLISH:-false}"; do
        case "$flag" in true | false) ;; *) echo "Invalid PORTAL_STRICT or PORTAL_PUBLISH: expected true or false."; exit 2 ;; esac
      done
    - PORTAL_PLAYBOOKS="${PORTAL_PLAYBOOKS:-playbooks}"
    - |
      # Like the CLI, this follows no redirect. wget would follow one to plain HTTP.
      python3 - "${PORTAL_URL%/}/rollback-portal.pyz" /tmp/rollback-portal.pyz <<'EOF'
      import http.client, pathlib, sys, urllib.request

      class NoRedirects(urllib.request.HTTPRedirectHandler):
          def redirect_request(self, request, response, code, message, headers, url):
              sys.exit(f"The portal redirects to {url}. Set PORTAL_URL to the portal's final address.")

      request = urllib.request.Request(sys.argv[1], headers={"User-Agent": "rollback-portal"})
      try:
          client = urllib.request.build_opener(NoRedirects).open(request, timeout=30).read()
      except (OSError, http.client.HTTPException) as error:
          sys.exit(f"Could not download the CLI: {error}")
      pathlib.Path(sys.argv[2]).write_bytes(client)
      EOF

.portal-playbooks-check:
  extends: .portal-playbooks
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  # A conflict is only a warning here, because the branch may be behind the default branch.
  allow_failure: {exit_codes: 5}
  script:
    - export PORTAL_TOKEN="${PORTAL_CHECK_TOKEN:-${PORTAL_TOKEN:-}}"
    - if [ "${PORTAL_STRICT:-}" = true ]; then set -- --strict; else set --; fi
    - python /tmp/rollback-portal.pyz playbook check "$@" -- "$PORTAL_PLAYBOOKS"
    # Exit code 1 only means that there are changes.
    - python /tmp/rollback-portal.pyz playbook diff -- "$PORTAL_PLAYBOOKS" || { code=$?; [ "$code" = 1 ] || exit "$code"; }

.portal-playbooks-push:
  extends: .portal-playbooks
  resource_group: portal-playbooks
  rules:
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  script:
    - export PORTAL_TOKEN="${PORTAL_PUSH_TOKEN:-${PORTAL_TOKEN:-}}"
    - if [ "${PORTAL_PUBLISH:-}" = true ]; then set -- --publish "--message=${PORTAL_MESSAGE:-}" "--reason=${PORTAL_REASON:-}"; else set --; fi
    - python /tmp/rollback-portal.pyz playbook push "$@" -- "$PORTAL_PLAYBOOKS"
