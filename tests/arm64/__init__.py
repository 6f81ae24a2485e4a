"""bin/test-arm64: runs the installed wheel on an emulated Arm64 Debian. Not part of bin/test."""
