"""adapters.salt_master: what Salt's own code says of a master's keys, and takes of its calls."""

import json
import pathlib

import pytest
import salt.client
import salt.config
import salt.utils.minions
from pve_corosync import commands
from pve_corosync.adapters import master, salt_master
from pve_corosync.api.arguments import Flag, Name
from pve_corosync.findings import found
from salt.exceptions import AuthenticationError, SaltClientError, SaltReqTimeoutError


def accepted(path, target, kind, **more):
    """Ask a master that has accepted the keys of pve1 and pve2 only."""
    places = {f"{name}_dir": str(path / name) for name in ("root", "cache", "pki", "sock")}
    places["cachedir"] = places.pop("cache_dir")
    (path / "master").write_text(json.dumps(places | more))
    opts = salt.config.master_config(str(path / "master"))
    for folder, name in (("minions", "pve1"), ("minions", "pve2"), ("minions_pre", "pve3")):
        key = pathlib.Path(opts["pki_dir"], folder, name)
        key.parent.mkdir(parents=True, exist_ok=True)
        key.write_text("key")
    if update := getattr(salt.utils.minions, "update_resource_index", None):
        update(opts, "pve1", {"ssh": ["switch"]})
    runner = {"__opts__": opts, "__file__": salt_master.__file__, "__jid__": "1"}
    return salt_master.of(runner).accepted(target, kind)


def test_only_accepted_keys_are_minions(tmp_path):
    """Salt 3008 counts what a minion manages among the minions of a glob."""
    assert accepted(tmp_path, "*", "glob") == {"pve1", "pve2"}
    assert accepted(tmp_path, ["pve2", "pve3", "switch"], "list") == {"pve2"}


def test_a_salt_ssh_target_is_not_a_minion(tmp_path):
    """With ``enable_ssh_minions`` Salt counts the roster's targets among the minions."""
    roster = tmp_path / "roster"
    roster.write_text("router: {host: 198.51.100.1}\n")
    how = {"enable_ssh_minions": True, "roster": "flat", "roster_file": str(roster)}
    assert accepted(tmp_path, "*", "glob", **how) == {"pve1", "pve2"}


def test_a_client_serves_until_the_master_was_restarted(monkeypatch):
    """The master makes another key then, and refuses the one that the client has read."""
    key, made = ["old"], []

    class LocalClient:
        def __init__(self):
            self.key = key[0]
            made.append(self.key)

        def run_job(self, *_words, jid, timeout):
            if self.key != key[0]:
                raise AuthenticationError
            return {"jid": jid}

    monkeypatch.setattr(salt.client, "get_local_client", lambda mopts: LocalClient())
    client = salt_master.Client({})
    assert [client.run_job("pve1", jid=n)["jid"] for n in (1, 2)] == [1, 2] and made == ["old"]
    key[0] = "new"
    assert [client.run_job("pve1", jid=n)["jid"] for n in (3, 4)] == [3, 4] and made == ["old", "new"]


def test_a_client_has_the_whole_configuration(monkeypatch):
    """Salt 3008 hands on a dict that keeps nothing in itself: ``|`` and ``dict()`` find it empty."""

    class OptsDict(dict):
        def items(self):
            return {"cachedir": "/var/cache"}.items()

    class LocalClient:
        def __init__(self, mopts):
            assert mopts["cachedir"] == "/var/cache" and mopts["request_channel_tries"] == 1

        def run_job(self, **_):
            return {}

    monkeypatch.setattr(salt.client, "get_local_client", LocalClient)
    salt_master.Client(OptsDict()).run_job()


class Clock:
    """Time that passes where something waits; a master that is there in some of it."""

    def __init__(self, monkeypatch, gone=(), busy=0.0):
        """:param gone: from when until when it is not there. :param busy: seconds that a call takes it."""
        self.now, self.gone, self.busy, self.sent = 0.0, gone or (1e9, 1e9), busy, []
        monkeypatch.setattr(salt_master.time, "monotonic", lambda: self.now)
        monkeypatch.setattr(salt_master.time, "sleep", self.sleep)
        monkeypatch.setattr(salt.client, "get_local_client", lambda mopts: self)

    def sleep(self, seconds):
        self.now += seconds

    def run_job(self, *_words, jid, timeout):
        """As Salt's: what was sent to a master that ends is lost, and its error says only so much."""
        self.sent.append((self.now, jid))
        begun, (end, back) = self.now, self.gone
        lost = begun < end < begun + self.busy
        ready = max(begun, back) + self.busy if begun >= end else begun + self.busy
        if lost or ready > begun + timeout:
            self.now += timeout
            try:
                raise SaltReqTimeoutError("Salt request timed out. The master is not responding.")
            except SaltReqTimeoutError as exc:
                raise SaltClientError(exc)
        self.now = ready
        return {"jid": jid}


def test_a_call_that_is_lost_with_the_master_is_sent_to_the_next_one_at_once(monkeypatch):
    clock = Clock(monkeypatch, gone=(0.05, 2.5), busy=0.1)
    assert salt_master.Client({}).run_job("pve1", jid="7") == {"jid": "7"}
    assert clock.now < 3 and {jid for _, jid in clock.sent} == {"7"}, "a minion carries it out once"


def test_an_overloaded_master_gets_the_time_that_it_needs(monkeypatch):
    clock = Clock(monkeypatch, busy=9)
    assert salt_master.Client({}).run_job("pve1", jid="7") == {"jid": "7"}
    assert len(clock.sent) < 6


def test_a_master_that_stays_away_is_given_up(monkeypatch):
    clock = Clock(monkeypatch, gone=(0, 1e9))
    with pytest.raises(SaltClientError, match="not responding"):
        salt_master.Client({}).run_job("pve1", jid="7")
    assert 25 <= clock.now <= 35


def test_a_master_that_was_never_there_is_reported_at_once(monkeypatch):
    """Without its socket, Salt does not even try."""
    clock = Clock(monkeypatch)
    called = clock.run_job

    def no_socket(*_words, **_more):
        try:
            raise SaltClientError
        except SaltClientError:
            raise SaltClientError("The salt master could not be contacted. Is master running?")

    client = salt_master.Client({})
    clock.run_job = no_socket
    with pytest.raises(SaltClientError, match="Is master running"):
        client.run_job("pve1", jid="7")
    assert clock.now == 0
    clock.run_job = called
    client.run_job("pve1", jid="8")
    clock.run_job = lambda *words, **more: (no_socket if clock.now < 3 else called)(*words, **more)
    assert client.run_job("pve1", jid="9") == {"jid": "9"}, "a restart takes its sockets away"
    assert clock.now < 4


def test_the_command_line_of_a_runner_is_kept_for_the_journal():
    seen = []

    @salt_master.public
    def status(cluster: Name = None, brief: Flag = False, full: Flag = False) -> dict:
        seen.append(context[master.ORCHESTRATED]["command"])
        return {"result": "ok", "findings": [], "retcode": 0}

    context = globals()["__context__"] = {}
    status("my cluster", brief=True, full=True)
    status("x", __run={"command": "salt-run state.orchestrate orch.failover"})
    assert seen == [
        "salt-run corosync.status 'my cluster' full=True",
        "salt-run state.orchestrate orch.failover",
    ]


def test_commands_in_a_report_fit_what_was_typed():
    @salt_master.public
    def verify(cluster: Name | None = None, brief: Flag = False) -> dict:
        items = [found("skip-between", node="pve3", **{"with": ["pve1"], "without": ["pve2"]}, minion="pve3")]
        more = {"next": commands.next_commands("degraded", []), "summary": "refused"}
        return {"cluster": "a", "result": "refused", "findings": items, "retcode": 1} | more

    globals()["__context__"] = {}
    assert verify()["next"] == ["go on:   salt-run corosync.verify", "look:    salt-run corosync.status"]
    assert verify("a")["next"] == [
        "go on:   salt-run corosync.verify a",
        "look:    salt-run corosync.status cluster=a",
    ]
    orchestration = """salt-run state.orchestrate orch.failover pillar='{"cluster": "a"}'"""
    text = " ".join(verify(cluster="a", brief=True, __run={"command": orchestration})["report"].split())
    assert f"go on: {orchestration} look: salt-run corosync.status cluster=a" in text.replace("\\ ", "")
    assert """go on anyway: pillar='{"force": ["skip-between"]}'""" in text


@pytest.mark.parametrize(
    ("peers", "up"),
    [({"127.0.0.1"}, {"pve1"}), ({"10.10.10.1"}, set()), ({"127.0.0.1", "192.0.2.2"}, {"pve1", "pve2"})],
)
def test_an_address_that_nodes_share_does_not_show_that_one_is_up(monkeypatch, peers, up):
    """The master is on pve1, and each node has the same gateway on a NAT bridge."""
    grains = {f"pve{number}": {"127.0.0.1", "10.10.10.1", f"192.0.2.{number}"} for number in (1, 2)}
    monkeypatch.setattr(salt_master.system, "acknowledging", lambda _text, _port: peers)
    monkeypatch.setattr(salt_master.salt_pillar, "addresses_of", lambda _opts, minion: grains[minion])
    monkeypatch.setattr("salt.utils.network.ip_addrs", lambda: ["10.10.10.1", "192.0.2.1"])
    monkeypatch.setattr("salt.utils.network.ip_addrs6", list)
    assert salt_master._reached({"publish_port": 4505}, ["pve1", "pve2"]) == up
