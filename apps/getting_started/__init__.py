"""Onboarding: from a hosting provider's token to a first possible rollback, with details read from the provider."""
