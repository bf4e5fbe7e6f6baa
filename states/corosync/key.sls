# Only root may read the cluster's key. Its content is never changed here. A node gets the key when it joins.
/etc/corosync/authkey:
  corosync.authkey_managed: []
