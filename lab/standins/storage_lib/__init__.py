"""ZFS on plain files, and the transfer of volumes between nodes."""
