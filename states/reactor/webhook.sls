{#- Example reactor of pve-corosync: send notifications to a webhook, as JSON.
    pve-corosync.conf in the manual's folder has its entries for the master, and the setting pve_corosync_webhook.

    Only events with `notify` are forwarded: a run has started, quorum is back, a run has ended, or an operator is needed.
    Any accepted minion can send any event, so a message is forwarded only if this master has signed it.
    The runner reads the address itself: its arguments stand in Salt's events and in the job cache.
    For mail, replace the runner with `runner.salt.cmd`, `fun: smtp.send_msg` (Salt 3006) and its arguments. #}
{%- if opts.get('pve_corosync_webhook') and data.get('notify', true) and data.get('proof') %}
{%- set secret = (opts['pki_dir'] ~ '/master.pem') | file_hashsum('sha256') %}
{%- if data['proof'] == (tag ~ ' ' ~ data.get('message')) | hmac_compute(secret) %}
tell the webhook:
  runner.corosync_heard.notify:
    - args:
      - message: {{ {'text': data['message'], 'tag': tag, 'code': data.get('code') or ''} | json }}
{%- endif %}
{%- endif %}
