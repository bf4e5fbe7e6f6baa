"""The runners, and the reactors that call them."""
