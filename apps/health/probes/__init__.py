"""Requests to public URLs, and what each response counts as."""

from apps.health.probes.assets import (
    Page,
    check_assets,
    compute_asset_digest,
    describe_shell,
    list_shell_paths,
    read_pages,
)
from apps.health.probes.http import MAX_CONCURRENT_REQUESTS, ProbeResult, list_signed_in_paths, probe_url
from apps.health.probes.page_checks import PageChecker
from apps.health.probes.page_text import contains_text, list_text_suggestions
from apps.health.probes.probing import Doubt, PathResult, PathTotals, probe_paths, total_by_path
from apps.health.probes.reachability import has_local_packet_loss
from apps.health.probes.redirects import REDIRECT_STATUSES, RedirectChain, StopReason, follow_url
from apps.health.probes.responses import Responder
from apps.health.probes.served_version import fetch_version, find_version_among
