"""Release tracking, identity, verdicts, rollback targets and the deploy gate."""
