"""Identifies the Kubernetes API server that a runner reaches under its in-cluster name. No I/O."""

from __future__ import annotations

import re

from rollback_portal.sdk.account_identity.account import normalise_url

IN_CLUSTER_URL = "https://kubernetes.default.svc"
IN_CLUSTER_URL_RE = re.compile(r"https://kubernetes(?:\.default(?:\.svc(?:\.[^/]+)?)?)?(?P<path>/.*)?")


def qualify_cluster_url(url: str, runner_id: str) -> str:
    """Return a normalised URL that identifies a Kubernetes cluster.

    An in-cluster host name means whichever cluster the runner is in, so it is replaced with `runner://ID`.
    """
    url = normalise_url(url)
    match = IN_CLUSTER_URL_RE.fullmatch(url)
    if not match:
        return url
    path = match["path"] or ""
    return f"runner://{runner_id}{path}"
