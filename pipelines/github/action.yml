name: Rollback Portal
description: Check the Rollback Portal deploy gate, register a deployment, run its smoke test, or wait for its verification.

inputs:
  do:
    description: "gate: fail if the deploy gate blocks the version. register: record the deployment. smoke-test: run `command` and report its result. verify: wait for the verdict, and fail unless the release is verified."
    required: true
  url:
    description: The base URL of your portal. Plain HTTP to another machine also needs `PORTAL_ALLOW_HTTP` set to `true` in `env`.
    required: true
  token:
    description: An API token, stored as a secret. `gate` and `verify` require the read scope, and `register`, `smoke-test` and `fixes` the write scope.
    required: true
  version:
    description: The name of the release. Defaults to the tag if there is one, else the commit SHA. Do not use a branch name.
    default: ""
  commit:
    description: The commit that is deployed. Set it if that is not `github.sha`, as with `workflow_run` or a checkout of another ref.
    default: ""
  service:
    description: The service slug. Required if the portal has more than one service.
    default: ""
  environment:
    description: The environment name. Required if the service has more than one production environment.
    default: ""
  image_digest:
    description: "The image's digest, as sha256:… or IMAGE@sha256:…, which tells builds of one commit apart. For `gate` and `register`."
    default: ""
  fixes:
    description: The rollback whose fault this release fixes, such as RB-7, which lifts its block. It never lifts a later rollback's. For `gate`.
    default: ""
  reference:
    description: The hosting provider's deployment ID, if you know it. For `register`.
    default: ""
  migration:
    description: "The release's migrations as ID:KIND[:reversible], separated by spaces or newlines, or `none`. KIND is additive or destructive. For `register`."
    default: ""
  data_loss:
    description: One sentence that says what data a rollback of this release would lose. For `register`.
    default: ""
  good:
    description: "`true` marks the deployment as known good. For `register`."
    default: "false"
  command:
    description: The test to run in Bash, such as `npx playwright test smoke`. For `smoke-test`.
    default: ""
  test_name:
    description: The name of the test, if a release has several. For `smoke-test`.
    default: ""
  timeout:
    description: How long `verify` waits (1h by default) or `smoke-test` may run (10m), such as 90s, 45m or 2h.
    default: ""
  if_unreachable:
    description: "`continue` lets `gate` and `register` pass with a warning after a connection failure, a timeout or HTTP 502 to 504. `smoke-test` then runs unreported."
    default: fail

runs:
  using: composite
  steps:
    - shell: bash
      env:
        PORTAL_URL: ${{ inputs.url }}
        PORTAL_TOKEN: ${{ inputs.token }}
        DO: ${{ inputs.do }}
        VERSION: ${{ inputs.version }}
        SERVICE: ${{ inputs.service }}
        ENVIRONMENT: ${{ inputs.environment }}
        IMAGE_DIGEST: ${{ inputs.image_digest }}
        FIXES: ${{ inputs.fixes }}
        REFERENCE: ${{ inputs.reference }}
        MIGRATION: ${{ inputs.migration }}
        DATA_LOSS: ${{ inputs.data_loss }}
        GOOD: ${{ inputs.good }}
        PORTAL_SMOKE_TEST: ${{ inputs.command }}
        PORTAL_TEST_NAME: ${{ inputs.test_name }}
        TIMEOUT: ${{ inputs.timeout }}
        IF_UNREACHABLE: ${{ inputs.if_unreachable }}
        COMMIT: ${{ inputs.commit }}
        WORKFLOW_SHA: ${{ github.sha }}
        REF_TYPE: ${{ github.ref_type }}
        REF_NAME: ${{ github.ref_name }}
        AUTHOR: ${{ github.actor }}
      run: |
        secure_url='^(https://|http://(localhost|127(\.[0-9]+){3}|\[::1\])(:[0-9]+)?(/|$))'
        if [ "${PORTAL_ALLOW_HTTP:-}" != true ] && ! printf '%s\n' "${PORTAL_URL:-}" | grep -Eiq "$secure_url"; then
          echo "The url input must start with https://, because this job downloads code and sends a token."
          echo "To use plain HTTP on a network that you trust, such as inside a cluster, set PORTAL_ALLOW_HTTP=true."
          exit 2
        fi
        COMMIT="${COMMIT:-$WORKFLOW_SHA}"
        if [ "$REF_TYPE" = tag ] && [ "$COMMIT" = "$WORKFLOW_SHA" ]; then tag="$REF_NAME"; else tag=""; fi
        VERSION="${VERSION:-${tag:-$COMMIT}}"
        client="$RUNNER_TEMP/rollback-portal.pyz"
        case "${IF_UNREACHABLE:-fail}" in
          continue) policy=(--if-unreachable continue) ;;
          fail) policy=() ;;
          *) echo "Invalid if_unreachable input $IF_UNREACHABLE: expected fail or continue."; exit 2 ;;
        esac
        if [ "$DO" = smoke-test ] && [ -z "$PORTAL_SMOKE_TEST" ]; then echo "Set the command input."; exit 2; fi
        smoke_test=(bash -eo pipefail -c "$PORTAL_SMOKE_TEST")
        # The CLI comes from the portal, so its test for an outage is repeated here.
        is_unreachable() {
          python3 - "${PORTAL_URL%/}/rollback-portal.pyz" <<'EOF'
        import errno, sys, urllib.error, urllib.request
        try:
            urllib.request.urlopen(sys.argv[1], timeout=30)
            is_down = False
        except urllib.error.HTTPError as error:
            is_down = error.code in (502, 503, 504)
        except OSError as error:
            cause = getattr(error, "reason", error)
            has_no_route = getattr(cause, "errno", None) in (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.EHOSTDOWN)
            is_down = has_no_route or isinstance(cause, (ConnectionError, TimeoutError))
        sys.exit(0 if is_down else 1)
        EOF
        }
        # Without --location, curl saves a redirect's body, and an empty one would pass the gate.
        curl --fail --location --max-redirs 0 --silent --show-error --retry 3 --retry-connrefused --max-time 30 --output "$client" "${PORTAL_URL%/}/rollback-portal.pyz" || {
          status=$?
          if [ "$status" = 47 ]; then echo "The portal redirects. Set the url input to its final address." >&2; exit 1; fi
          [[ "$IF_UNREACHABLE" = continue && "$DO" =~ ^(gate|register|smoke-test)$ ]] || exit "$status"
          is_unreachable || exit "$status"
          if [ "$DO" = smoke-test ]; then
            echo "::warning title=Rollback Portal::The portal is unreachable, so the smoke test is not reported."
            exec env -u PORTAL_TOKEN "${smoke_test[@]}"
          fi
          echo "::warning title=Rollback Portal::The portal is unreachable, so $DO was skipped."
          exit 0
        }
        where=(${SERVICE:+--service "$SERVICE"} ${ENVIRONMENT:+--environment "$ENVIRONMENT"})
        image=(${IMAGE_DIGEST:+--image-digest "$IMAGE_DIGEST"})
        case "$DO" in
          gate) python3 "$client" gate "${where[@]}" "${policy[@]}" "${image[@]}" ${FIXES:+--fixes "$FIXES"} --commit "$COMMIT" -- "$VERSION" ;;
          register)
            details=(${DATA_LOSS:+"--data-loss=$DATA_LOSS"})
            set -f  # split the list of migrations without expanding wildcards
            for migration in $MIGRATION; do details+=("--migration=$migration"); done
            case "${GOOD:-false}" in
              true) details+=(--good) ;;
              false) ;;
              *) echo "Invalid good input $GOOD: expected true or false."; exit 2 ;;
            esac
            python3 "$client" register "${where[@]}" "${policy[@]}" "${image[@]}" "${details[@]}" --reference "$REFERENCE" --commit "$COMMIT" --author "$AUTHOR" -- "$VERSION" ;;
          smoke-test)
            link="${GITHUB_RUN_ID:+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/actions/runs/$GITHUB_RUN_ID}"
            exec python3 "$client" smoke-test "${where[@]}" "${policy[@]}" --commit "$COMMIT" --name "$PORTAL_TEST_NAME" --link "$link" ${TIMEOUT:+--timeout "$TIMEOUT"} "$VERSION" -- "${smoke_test[@]}" ;;
          verify) python3 "$client" verify "${where[@]}" --commit "$COMMIT" --wait ${TIMEOUT:+--timeout "$TIMEOUT"} -- "$VERSION" ;;
          *) echo "Invalid do input $DO: expected gate, register, smoke-test or verify."; exit 2 ;;
        esac
