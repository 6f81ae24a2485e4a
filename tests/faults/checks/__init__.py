"""The invariant checks V1 to V18, each a pure function of the evidence."""
