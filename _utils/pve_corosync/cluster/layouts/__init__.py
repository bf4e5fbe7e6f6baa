"""Which layout a cluster runs, which layout its nodes have recorded, and which one highstate keeps. Pure."""
