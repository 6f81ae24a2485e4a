"""Release identity: the only package that compares commits, tags and digests."""

from apps.releases.identity.names import ReleaseName, add_digest, parse_name
from apps.releases.identity.release_identity import ReleaseIdentity, has_same_build, has_same_code
from apps.releases.identity.resolving import Resolution, describe_ambiguity, list_commit_candidates
