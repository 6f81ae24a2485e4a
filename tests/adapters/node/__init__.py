"""Tests on a real one-node cluster, whose pods run. Only `bin/test --extended` or a path selects them."""
