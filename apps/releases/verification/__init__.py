"""Release verification: observes each release after its rollout and reaches a verdict."""
