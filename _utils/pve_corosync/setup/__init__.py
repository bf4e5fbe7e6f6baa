"""Setting up a Salt master for this project, and removing that again."""
