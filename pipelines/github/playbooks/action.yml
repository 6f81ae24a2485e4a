name: Rollback Portal playbooks
description: Check playbook files on a pull request, or push them to Rollback Portal.

inputs:
  do:
    description: "check: validate the files and show what a push would change. push: save them as drafts."
    required: true
  url:
    description: The base URL of your portal. Plain HTTP to another machine also needs `PORTAL_ALLOW_HTTP` set to `true` in `env`.
    required: true
  token:
    description: >-
      An API token, stored as a secret. `check` requires the read scope. `push` requires a personal token with the
      write scope, or the admin scope to publish.
    required: true
  path:
    description: The folder of playbook files, or one file.
    default: playbooks
  strict:
    description: Set to true to make `check` fail on warnings.
    default: "false"
  publish:
    description: Set to true to make `push` publish the drafts or request their review.
    default: "false"
  message:
    description: The change description when publishing. Defaults to the file and commit.
    default: ""
  reason:
    description: Why new warnings are acceptable when publishing, as `CODE=TEXT` or `TEXT`, one per line.
    default: ""

runs:
  using: composite
  steps:
    - shell: bash
      env:
        PORTAL_URL: ${{ inputs.url }}
        PORTAL_TOKEN: ${{ inputs.token }}
        DO: ${{ inputs.do }}
        PLAYBOOKS: ${{ inputs.path }}
        STRICT: ${{ inputs.strict }}
        PUBLISH: ${{ inputs.publish }}
        MESSAGE: ${{ inputs.message }}
        REASONS: ${{ inputs.reason }}
      run: |
        secure_url='^(https://|http://(localhost|127(\.[0-9]+){3}|\[::1\])(:[0-9]+)?(/|$))'
        if [ "${PORTAL_ALLOW_HTTP:-}" != true ] && ! printf '%s\n' "${PORTAL_URL:-}" | grep -Eiq "$secure_url"; then
          echo "The url input must start with https://, because this job downloads code and sends a token."
          echo "To use plain HTTP on a network that you trust, such as inside a cluster, set PORTAL_ALLOW_HTTP=true."
          exit 2
        fi
        case "$DO" in check | push) ;; *) echo "Invalid do input: expected check or push."; exit 2 ;; esac
        for flag in "$STRICT" "$PUBLISH"; do
          case "$flag" in true | false) ;; *) echo "Invalid strict or publish input: expected true or false."; exit 2 ;; esac
        done
        client="$RUNNER_TEMP/rollback-portal.pyz"
        # Without --location, curl saves a redirect's body, and an empty one would pass the check.
        curl --fail --location --max-redirs 0 --silent --show-error --retry 3 --output "$client" --url "${PORTAL_URL%/}/rollback-portal.pyz" || {
          status=$?
          if [ "$status" = 47 ]; then echo "The portal redirects. Set the url input to its final address." >&2; exit 1; fi
          exit "$status"
        }
        options=()
        if [ "$DO" = check ]; then
          if [ "$STRICT" = true ]; then options+=(--strict); fi
          python3 "$client" playbook check "${options[@]}" -- "$PLAYBOOKS"
          # Exit code 1 only means that there are changes.
          python3 "$client" playbook diff -- "$PLAYBOOKS" || { code=$?; [ "$code" = 1 ] || exit "$code"; }
        else
          if [ "$PUBLISH" = true ]; then
            options+=(--publish "--message=$MESSAGE")
            while IFS= read -r reason; do options+=(${reason:+"--reason=$reason"}); done <<<"$REASONS"
          fi
          python3 "$client" playbook push "${options[@]}" -- "$PLAYBOOKS"
        fi
