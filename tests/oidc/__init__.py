"""A fake OpenID Connect provider and its conformance tests."""
