"""Plays seeded stories for a team of one (odd seeds) or two, and compares the portal with a model of what happened.

The periodic tasks, event handlers and engine are real, and run in one thread on a virtual clock. The site and the
runner are fakes, so this covers neither races nor a runner's late results.

To keep a failing story, paste its start and steps into `REGRESSIONS` in `test_stories.py`, because a seed's story can
change with the code.
"""
