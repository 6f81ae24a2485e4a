"""A single-page application built with Vite, and the scenarios that deploy it."""
