"""Backward compatibility with every released version: stored data, public interfaces and stored names."""
