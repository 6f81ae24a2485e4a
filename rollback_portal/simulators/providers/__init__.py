"""One simulator per provider, named after its adapter's slug."""
