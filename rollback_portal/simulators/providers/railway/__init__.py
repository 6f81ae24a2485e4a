"""The Railway simulator."""

from .routes import SIMULATOR

__all__ = ["SIMULATOR"]
