"""What healthy means for an environment: its definition, samples and baselines. Other apps only decide from these."""
