"""A node that polls its peers repeats a refused login only so often, because ban tools count each one."""

import pytest
from pve_corosync.node import peers
from pve_corosync.node.subprocesses import Result

FIRST, SECOND = "192.0.2.2", "198.51.100.2"
ANSWER = Result(0, "facts", "", 0.0)
DENIED = Result(255, "", "root@pve2: Permission denied (publickey).", 0.0)
TOO_MANY_KEYS = Result(255, "", "Received disconnect from pve2: Too many authentication failures", 0.0)
WRONG_HOST_KEY = Result(255, "", "Host key verification failed.", 0.0)
PAM_ACCESS = Result(255, "", "", 0.0)
CLOSED = Result(255, "", "ssh: connect to host pve2 port 22: Connection refused", 0.0)
COMMAND_FAILED = Result(1, "", "ls: Permission denied (os error 13)", 0.0)


class Poller(peers.Peers):
    """Asks pve2, which answers at each address as ``results`` says. It is also the module ``time``."""

    def __init__(self, results):
        super().__init__({"pve2": "pve2"}, {address: {"pve2": address} for address in results})
        self._known_hosts = {"pve2"}
        self.results = results
        self.now = self.slept = 0.0
        self.logins = {address: [] for address in results}

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds
        self.slept += seconds

    def _ask(self, _name, address, *_command):
        self.logins[address].append(self.now)
        return self.results[address]

    def poll(self, seconds):
        """Ask for facts twice a second, and return whether pve2 has answered the last time."""
        for _ in range(2 * seconds):
            facts = self.facts({})
            self.now += 0.5
        return "pve2" in facts


@pytest.fixture
def build_poller(monkeypatch):
    def parse(text, minion):
        if not text:
            raise peers.node_facts.FactsError("no output")
        return {"minion": minion}

    def build(results):
        poller = Poller(results)
        monkeypatch.setattr(peers, "time", poller)
        monkeypatch.setattr(peers.node_facts, "parse", parse)
        return poller

    return build


@pytest.mark.parametrize("refusal", [DENIED, TOO_MANY_KEYS, WRONG_HOST_KEY, PAM_ACCESS])
def test_a_refusing_address_is_skipped_without_a_sleep_and_given_up_after_four_logins(build_poller, refusal):
    poller = build_poller({FIRST: refusal})
    assert not poller.poll(15)
    assert poller.why["pve2"] == f"{FIRST}: {refusal.complaint}"
    assert not poller.poll(60)
    assert (poller.logins[FIRST], poller.slept) == ([0, 5, 10, 15], 0)
    assert refusal.complaint in poller.why["pve2"] and "firewall.md" in poller.why["pve2"]


@pytest.mark.parametrize("failure", [CLOSED, COMMAND_FAILED])
def test_another_failure_is_repeated_at_once(build_poller, failure):
    poller = build_poller({FIRST: failure})
    poller.poll(3)
    assert len(poller.logins[FIRST]) == 6


def test_a_login_that_hosts_deny_rejects_is_a_refusal(build_poller, monkeypatch):
    """As with OpenSSH 9.2: libwrap keeps such a connection silent for 5 s, and then closes it."""

    def run_ssh(line, timeout, data):
        logins.append(line)
        patience = next(int(word.partition("=")[2]) for word in line if word.startswith("ConnectTimeout="))
        if min(patience, timeout) < 5.07:
            return Result(255, "", "Connection timed out during banner exchange", patience)
        return Result(255, "", "kex_exchange_identification: read: Connection reset by peer", 5.07)

    logins = []
    monkeypatch.setattr(peers.subprocesses, "run", run_ssh)
    monkeypatch.delattr(Poller, "_ask")
    assert not build_poller({FIRST: None}).poll(60)
    assert len(logins) == peers.MAX_REFUSALS


def test_a_host_key_that_this_node_could_not_read_does_not_count(build_poller):
    poller = build_poller({FIRST: WRONG_HOST_KEY})
    poller._known_hosts = None
    poller.poll(3)
    poller.results[FIRST] = ANSWER
    assert poller.facts({})


def test_a_freshly_installed_node_logs_in_nowhere(build_poller):
    poller = build_poller({FIRST: DENIED})
    assert poller.facts({"node": "pve1", "local": None}) == {}
    assert poller.logins == {FIRST: []} and "pve2" in poller.why


def test_a_refusal_does_not_delay_the_other_address(build_poller):
    poller = build_poller({FIRST: DENIED, SECOND: ANSWER})
    assert poller.poll(1)
    assert poller.logins == {FIRST: [0], SECOND: [0, 0.5]}


def test_a_refusal_does_not_count_against_another_node_at_that_address(build_poller):
    poller = build_poller({FIRST: WRONG_HOST_KEY})
    poller.poll(1)
    poller.minions["pve3"] = "pve3"
    poller.networks["other"] = {"pve3": FIRST}
    poller.results[FIRST] = ANSWER
    assert list(poller.facts({}, ["pve3"])) == ["pve3"]


def test_a_login_that_works_restarts_the_count(build_poller):
    poller = build_poller({FIRST: DENIED})
    poller.poll(15)
    poller.results[FIRST] = ANSWER
    assert poller.poll(1)
    poller.logins[FIRST].clear()
    poller.results[FIRST] = DENIED
    poller.poll(60)
    assert len(poller.logins[FIRST]) == 4


def build_own_facts(**rows):
    """Return this node's facts with rows of ``/etc/pve/.members``, each given as ``(online, address)``."""
    nodelist = {name: {"online": online, "ip": address} for name, (online, address) in rows.items()}
    return {"authkey": {"sha256": "0"}, "pmxcfs": {"members": {"nodelist": nodelist}}}


@pytest.mark.parametrize("before", [(True, FIRST), (False, FIRST)], ids=["about to stop", "stopped"])
def test_a_peer_that_has_restarted_pve_cluster_since_its_refusal_is_asked_at_once(build_poller, before):
    poller = build_poller({FIRST: DENIED, SECOND: DENIED})
    assert not poller.facts(build_own_facts(pve2=before))
    poller.results = {FIRST: ANSWER, SECOND: ANSWER}
    assert poller.facts(build_own_facts(pve2=(True, SECOND)))
    assert poller.slept == 0


def test_a_restart_allows_one_early_login_and_that_of_another_node_none(build_poller):
    poller = build_poller({FIRST: DENIED})
    poller.facts(build_own_facts(pve2=(False, FIRST), pve3=(False, None)))
    poller.facts(build_own_facts(pve2=(False, FIRST), pve3=(True, None)))
    assert len(poller.logins[FIRST]) == 1
    for _ in range(3):
        poller.facts(build_own_facts(pve2=(True, FIRST), pve3=(True, None)))
    assert len(poller.logins[FIRST]) == 2


@pytest.mark.parametrize("later", [build_own_facts(pve2=(False, FIRST)), {}], ids=["offline", "unknown"])
def test_a_peer_that_is_not_known_to_be_back_gets_no_early_login(build_poller, later):
    poller = build_poller({FIRST: DENIED})
    poller.facts(build_own_facts(pve2=(True, FIRST)))
    poller.facts(later)
    assert len(poller.logins[FIRST]) == 1


def test_an_early_login_that_is_refused_gives_the_address_up_no_sooner(build_poller):
    poller = build_poller({FIRST: DENIED})
    poller.facts(build_own_facts(pve2=(False, FIRST)))
    for _ in range(30):
        poller.now += 1
        poller.facts(build_own_facts(pve2=(True, FIRST)))
    assert poller.logins[FIRST] == [0, 1, 10, 15]


def test_the_last_login_is_never_early(build_poller):
    poller = build_poller({FIRST: DENIED})
    for second in range(30):
        poller.now = second
        poller.facts(build_own_facts(pve2=(second > 10, FIRST)))
    assert poller.logins[FIRST] == [0, 5, 10, 15]


def test_a_ban_between_two_refusals_does_not_restart_the_count(build_poller):
    poller = build_poller({FIRST: DENIED})
    poller.poll(10)
    poller.results[FIRST] = CLOSED
    poller.poll(10)
    poller.logins[FIRST].clear()
    poller.results[FIRST] = DENIED
    poller.poll(60)
    assert len(poller.logins[FIRST]) == 2


def test_the_address_that_answered_last_is_waited_for_only_once(build_poller):
    poller = build_poller({FIRST: ANSWER})
    poller.facts({})
    poller.results[FIRST] = DENIED
    for _ in range(2):
        assert not poller.salt("pve2", "test.ping", {}, 1)["success"]
    assert (poller.logins[FIRST], poller.slept) == ([0, 0, 5, 10, 15], 15)
