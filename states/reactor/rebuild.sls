{#- Reactor of pve-corosync: join a reinstalled node to its cluster when its highstate requests that.
    pve-corosync.conf in the manual's folder has its entry for the master.

    Any accepted minion can put any name into `data['id']`, so the runner first asks that minion to confirm the request.
    It rebuilds only that minion's own node, and only if the node is empty. Events that name no accepted minion are
    dropped here, because each runner call blocks the reactor for 0.1 s or more. #}
{%- set minion = data.get('id') %}
{%- set asked = data.get('data') %}
{%- if minion is string and minion and '/' not in minion and asked is mapping and asked.get('node') %}
{%- if opts.get('keys.cache_driver', 'localfs_key') != 'localfs_key'
    or salt['file.file_exists'](opts['pki_dir'] ~ '/minions/' ~ minion) %}
bring the node back:
  runner.corosync.rebuild_asked:
    - args:
      - minion: {{ minion | json }}
      - node: {{ asked['node'] | json }}
      - nonce: {{ asked.get('nonce') | json }}
{%- endif %}
{%- endif %}
