"""Release identity, verdicts and the deploy gate."""
