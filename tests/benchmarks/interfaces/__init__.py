"""Times each feature through every interface that offers it, at one input size and at ten times that."""
