name: Rollback Portal
description: Ask a Rollback Portal whether a version may go out, or tell it what went out.

inputs:
  do:
    description: "gate: fail unless the version may go out. register: tell what went out."
    required: true
  url:
    description: The address of your portal.
    required: true
  token:
    description: A token of the portal, from a secret. `gate` needs the scope read, `register` the scope write.
    required: true
  version:
    description: The name of the release. Defaults to the tag if there is one, else the commit SHA. Do not use a branch name.
    default: ""
  commit:
    description: The commit that is deployed. Set it if that is not `github.sha`, as with `workflow_run` or a checkout of another ref.
    default: ""
  service:
    description: The service's slug, where the portal has more than one.
    default: ""
  environment:
    description: The environment's name, where the service has more than one in production.
    default: ""
  reference:
    description: The host's own id of the deployment, by which it can be put back. `register` needs it.
    default: ""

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
        REFERENCE: ${{ inputs.reference }}
        COMMIT: ${{ inputs.commit }}
        WORKFLOW_SHA: ${{ github.sha }}
        REF_TYPE: ${{ github.ref_type }}
        REF_NAME: ${{ github.ref_name }}
        AUTHOR: ${{ github.actor }}
      run: |
        COMMIT="${COMMIT:-$WORKFLOW_SHA}"
        if [ "$REF_TYPE" = tag ] && [ "$COMMIT" = "$WORKFLOW_SHA" ]; then tag="$REF_NAME"; else tag=""; fi
        VERSION="${VERSION:-${tag:-$COMMIT}}"
        client="$RUNNER_TEMP/rollback-portal.pyz"
        curl --fail --silent --show-error --retry 3 --output "$client" "${PORTAL_URL%/}/rollback-portal.pyz"
        where=(${SERVICE:+--service "$SERVICE"} ${ENVIRONMENT:+--environment "$ENVIRONMENT"})
        case "$DO" in
          gate) python3 "$client" gate "${where[@]}" --commit "$COMMIT" -- "$VERSION" ;;
          register)
            python3 "$client" register "${where[@]}" --reference "$REFERENCE" --commit "$COMMIT" --author "$AUTHOR" -- "$VERSION" ;;
          *) echo "do: give gate or register, not $DO."; exit 2 ;;
        esac
