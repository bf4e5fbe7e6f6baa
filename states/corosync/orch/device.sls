{#- Set up, change or remove the quorum device in `corosync:device`:  salt-run state.orchestrate orch.device

    It installs the packages, gives each node a certificate, adds the device to corosync.conf, starts
    corosync-qdevice, and waits until every node has the device's vote.

    It also connects a reinstalled node to the device. `device: false` removes the device.
    Optional in the pillar: cluster, force. test=True shows what would be done, and changes nothing. #}
{%- set given = {} %}
{%- for key in ('cluster', 'force') if pillar.get(key) %}{% do given.update({key: pillar[key]}) %}{% endfor %}
quorum device:
  corosync_run.phase:
    - function: device
    - orchestration: device
    - arguments: {{ given | json }}
