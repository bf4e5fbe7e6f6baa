{#- Example reactor of pve-corosync: send notifications to a webhook, as JSON.
    pve-corosync.conf in the manual's folder has its entries for the master, and the setting pve_corosync_webhook.

    Only events with `notify` are forwarded: a run has started, quorum is back, a run has ended, or an operator is needed.
    Any accepted minion can send any event, so a message is forwarded only if this master has signed it.
    For mail, replace `runner.http.query` with `runner.salt.cmd`, `fun: smtp.send_msg` (Salt 3006) and its arguments. #}
{%- set url = opts.get('pve_corosync_webhook') %}
{%- if url and data.get('notify', true) and data.get('proof') %}
{%- set secret = (opts['pki_dir'] ~ '/master.pem') | file_hashsum('sha256') %}
{%- if data['proof'] == (tag ~ ' ' ~ data.get('message')) | hmac_compute(secret) %}
tell the webhook:
  runner.http.query:
    - args:
      - url: {{ url | json }}
      - method: POST
      - header_dict: {Content-Type: application/json}
      - data: {{ {'text': data['message'], 'tag': tag, 'code': data.get('code') or ''} | json | json }}
      - raise_error: false
{%- endif %}
{%- endif %}
