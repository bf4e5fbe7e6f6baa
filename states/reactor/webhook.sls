{#- Of pve-corosync, for the reactor of the master. An example: what the watch says goes to a webhook, as JSON.
    On the master:

        reactor:
          - 'corosync/*/watch/*':
            - /srv/pve-corosync/states/reactor/webhook.sls
        pve_corosync_webhook: https://chat.example/hooks/…

    For mail, call `runner.salt.cmd` in place of `runner.http.query`, with `fun: smtp.send_msg` (Salt 3006) and its arguments.
    Only events with `notify` are sent on: that a run began, that the cluster has quorum, how it ended, and what needs a person.
    Any accepted minion can send any event. So only a message with the proof that this master wrote it is sent on. #}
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
