"""Release identity: the only package that compares commits, tags and digests."""
