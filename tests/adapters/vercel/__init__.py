"""The Vercel adapter."""
