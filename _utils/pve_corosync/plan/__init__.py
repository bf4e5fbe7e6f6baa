"""The operator's request, and the steps to its layout. Pure."""
