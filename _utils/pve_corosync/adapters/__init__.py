"""Salt's master and minion, as a run uses them. Only this package imports Salt."""
