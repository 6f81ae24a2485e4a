"""What the deploy gate needs to know about a release."""
