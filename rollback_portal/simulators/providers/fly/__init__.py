"""The Fly.io simulator."""

from .routes import SIMULATOR

__all__ = ["SIMULATOR"]
