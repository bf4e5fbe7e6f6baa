{#- Keep the service of the quorum device running on a node that has its certificate. orch.device sets the device up.
    This state comes before the links, which need all votes. It never runs while Corosync is stopped, because starting
    the service would also start Corosync. A node without the code has no function corosync.device. #}
{%- if 'corosync.device' in salt and salt['corosync.device']()['cluster'] %}
service of the quorum device:
  service.running:
    - name: corosync-qdevice
    - enable: True
    - onlyif: systemctl is-active --quiet corosync
{%- endif %}
