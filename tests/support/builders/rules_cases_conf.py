# ruff: noqa: E501
"""Faults of the copies of corosync.conf, each broken once."""

from tests.support.builders.rules_cases import breaks, edit, everywhere, local_mode, two
from tests.support.builders.rules_world import PUBLIC, VRACK, conf, observed, rewrite

#: one edit in every file: name | findings | data of one of them | text | what takes its place
EDITS = r"""
name_missing | error name-missing, error node-not-in-cluster, warning runtime-not-file | position=1 |     name: pve2\n
nodeid_missing | warning conf-grammar | reader=corosync |     nodeid: 2\n
ring_a_name | warning ring-host-name, warning runtime-not-file | node=pve2, link=0, value=pve2.example | ring0_addr: 10.66.0.2 | ring0_addr: pve2.example
ring_link_local | warning ring-host-name, warning runtime-not-file | value=fe80::2%vmbr1 | ring0_addr: 10.66.0.2 | ring0_addr: fe80::2%vmbr1
ring_twice | warning ring-duplicate, warning runtime-not-file, warning address-in-use, warning next-start | link=0, node=pve1, other=pve2, value=10.66.0.1 | ring0_addr: 10.66.0.2 | ring0_addr: 10.66.0.1
interface_orphan | warning conf-grammar | reader=PVE |   ip_version |   interface {\n    linknumber: 1\n  }\n  ip_version
interface_leftover | warning interface-leftover | link=0 |     linknumber: 0\n |     bindnetaddr: 10.66.0.0\n    linknumber: 0\n
interface_value | warning conf-value | link=0, key=ping_interval, value=100 |     linknumber: 0\n |     linknumber: 0\n    knet_ping_interval: 100\n
totem_value | error conf-grammar | reader=corosync | link_mode: passive | link_mode: foo
grammar_of_pve | error conf-grammar | reader=PVE |   secauth: on |   secauth:on
key_of_totem_with_a_slip | warning conf-key-unknown | key=totem.tokn, nearest=token |   version: 2 |   tokn: 3000\n  version: 2
key_of_totem_unknown | warning conf-key-unknown | key=totem.knet_foo, nearest=knet_mtu |   version: 2 |   knet_foo: 3000\n  version: 2
a_key_named_interface | error conf-grammar, warning conf-key-unknown | reader=PVE |   interface {\n |   interface: on\n  interface {\n
two_nodes_of_one_name | error name-duplicate, error node-not-in-cluster, error nodeid-mismatch, warning address-in-use, warning conf-grammar, warning runtime-not-file, warning next-start | node=pve1 | name: pve2 | name: pve1
expected_literal | warning expected-literal | value=3, nodelist=2 | quorum {\n | quorum {\n  expected_votes: 3\n
two_node_without_waiting |  |  | quorum {\n | quorum {\n  two_node: 1\n  wait_for_all: 0\n
tie_breaker | info quorum-option | key=auto_tie_breaker | quorum {\n | quorum {\n  auto_tie_breaker: 1\n
a_device_in_a_section_of_something_else | warning conf-section-unknown | section=logging.qdevice | logging {\n | logging {\n  qdevice {\n    model: net\n    net {\n    }\n  }\n
tie_breaker_with_two_node | warning quorum-conflict, info quorum-option, info wait-for-all | key=two_node | quorum {\n | quorum {\n  auto_tie_breaker: 1\n  two_node: 1\n
window_of_no_last_man | warning quorum-conflict | key=last_man_standing_window | quorum {\n | quorum {\n  last_man_standing_window: 5000\n
provider_missing | warning conf-value | key=quorum.provider, value=None |   provider: corosync_votequorum\n
provider_of_long_ago | warning conf-value | value=corosync_ykd | provider: corosync_votequorum | provider: corosync_ykd
no_word_on_encryption | warning crypto-off |  |   secauth: on\n
device_beside_expected_votes | warning next-start, info qdevice |  | quorum {\n | quorum {\n  expected_votes: 2\n  device {\n    model: net\n    votes: 1\n  }\n
device_without_votes | warning next-start, info qdevice |  | quorum {\n | quorum {\n  expected_votes: 3\n  device {\n    model: net\n  }\n
priority_that_is_a_word | warning next-start |  | quorum {\n | system {\n  priority: high\n}\n\nquorum {\n
pongs_that_are_too_many | warning next-start |  |     linknumber: 0\n |     linknumber: 0\n    knet_pong_count: 20\n
token_too_short_for_knet | warning next-start |  |   version: 2 |   token: 300\n  version: 2
"""


def edits(row):
    name, expected, data, old, new = [*row.replace("\\n", "\n").split(" | "), ""][:5]

    def breaker(goal, world):
        rewrite(world, edit(conf(), old, new))

    breaker.__name__ = name
    breaks(
        *filter(None, expected.split(", ")), data=dict(pair.split("=") for pair in data.split(", ") if pair)
    )(breaker)


for line in EDITS.strip().splitlines():
    edits(line)


@breaks(
    "error conf-none",
    "warning conf-unparsable",
    "warning next-start",
)
def no_copy_parses(goal, world):
    rewrite(world, conf() + "totem {\n", version=5)


@breaks("warning conf-unparsable", "warning next-start")
def one_copy_does_not_parse(goal, world):
    rewrite(world, conf() + "}\n", "pve2", ["local"])


@breaks("warning local-file-missing", "warning next-start", data={"node": "pve2"})
def local_file_missing(goal, world):
    world["nodes"]["pve2"]["local"] = None


@breaks("error cluster-file-missing", data={"node": "pve2"})
def cluster_file_missing(goal, world):
    local_mode(world["nodes"]["pve2"])


@breaks("error transport-not-knet", data={"value": "udpu"})
def transport(goal, world):
    rewrite(world, edit(conf(), "  version: 2", "  transport: udpu\n  version: 2"))


@breaks("warning transport-not-knet", "warning copies-differ", data={"value": "udpu"})
def transport_of_an_old_copy(goal, world):
    text = edit(conf(version=4), "  version: 2", "  transport: udpu\n  version: 2")
    rewrite(world, text, "pve2", ["local"])
    world["nodes"]["pve2"]["runtime"]["version"] = 4


@breaks("error cluster-other", data={"value": "prod", "wanted": "prod2"})
def another_cluster(goal, world):
    goal["cluster_name"] = "prod2"


@breaks("error cluster-other", data={"value": "lab", "wanted": "prod"})
def another_cluster_in_the_runtime(goal, world):
    world["nodes"]["pve2"]["runtime"]["cluster_name"] = "lab"


@breaks("error node-not-in-cluster", data={"node": "pve3"})
def node_not_in_the_cluster(goal, world):
    goal["nodes"]["pve3"] = {"nodeid": 3, "minion": "pve3"}
    goal["links"][0]["addresses"]["pve3"] = VRACK["pve3"]


@breaks("error node-not-in-pillar", "error node-unknown", nodes=3, data={"node": "pve3"})
def node_not_in_the_pillar(goal, world):
    del goal["nodes"]["pve3"]
    for link in goal["links"].values():
        del link["addresses"]["pve3"]


@breaks("error nodeid-mismatch", data={"node": "pve2", "pillar": 7, "nodelist": 2})
def nodeid(goal, world):
    goal["nodes"]["pve2"]["nodeid"] = 7


@breaks("error nodeid-mismatch", data={"node": "pve2", "pillar": 2, "runtime": 9})
def nodeid_of_the_runtime(goal, world):
    world["nodes"]["pve2"]["runtime"]["nodeid"] = 9


@breaks("warning conf-grammar", data={"reader": "corosync"})
def ring_missing(goal, world):
    text = edit(
        conf(), "    ring0_addr: 10.66.0.1\n", "    ring0_addr: 10.66.0.1\n    ring1_addr: 198.51.100.10\n"
    )
    text = edit(
        text, "    linknumber: 0\n  }\n", "    linknumber: 0\n  }\n  interface {\n    linknumber: 1\n  }\n"
    )
    rewrite(world, text)
    for row in world["nodes"].values():
        row["runtime"]["nodes"]["pve1"]["addresses"][1] = "198.51.100.10"


@breaks("warning conf-grammar", data={"reader": "PVE"})
def interface_missing(goal, world):
    text = conf(links={n: {"addresses": a, "options": {}} for n, a in ((0, two(VRACK)), (1, two(PUBLIC)))})
    text = edit(text, "  interface {\n    linknumber: 1\n  }\n", "")
    world["nodes"] = observed(text=text)["nodes"]


@breaks("info link-fixed-option", data={"link": 0, "option": "port", "from": 22, "to": 5405})
def interface_port_of_another_service(goal, world):
    """What runs with it is planned on, and gets the port of the layout."""
    rewrite(world, edit(conf(), "    linknumber: 0\n", "    linknumber: 0\n    mcastport: 22\n"))


@breaks("warning crypto-off")
def crypto_off(goal, world):
    rewrite(world, edit(conf(), "secauth: on", "secauth: off"))
    everywhere(world, "authkey", None)


@breaks("warning version-not-number", "warning runtime-version", "warning conf-grammar", data={"value": None})
def version_missing(goal, world):
    rewrite(world, edit(conf(), "  config_version: 5\n", ""), version=0)


@breaks("warning conf-grammar", "warning version-not-number", "error version-exhausted", data={"value": "-1"})
def version_negative(goal, world):
    rewrite(world, edit(conf(), "config_version: 5", "config_version: -1"))
    for row in world["nodes"].values():
        row["runtime"]["version"] = 2**64 - 1


@breaks("error version-exhausted", data={"value": 18446744073709551615})
def version_at_the_end(goal, world):
    rewrite(world, conf(version=2**64 - 1))
    for row in world["nodes"].values():
        row["runtime"]["version"] = 2**64 - 1


@breaks("error conf-grammar", "error version-fooled", data={"corosync": 5, "pmxcfs": 9})
def version_in_a_comment(goal, world):
    rewrite(world, "# config_version: 9\n" + conf())


@breaks("warning copies-clash", data={"version": 5})
def copies_clash(goal, world):
    rewrite(world, conf() + "# by hand\n", "pve2", ["local"])


@breaks(
    "warning copy-dropped",
    "warning copies-differ",
    "warning runtime-version",
    "warning next-start",
    "warning crypto-off",
    data={"version": 7, "differs": ["totem.secauth is 'off' instead of 'on'"]},
)
def unused_edit_of_one_node(goal, world):
    rewrite(world, edit(conf(version=7), "secauth: on", "secauth: off"), "pve2", ["local"])


@breaks("warning copies-differ", data={"versions": [5, 6]})
def local_files_ahead(goal, world):
    rewrite(world, conf(version=6), which=["local"])
    for row in world["nodes"].values():
        row["runtime"]["version"] = 6


@breaks("warning runtime-version", data={"node": "pve2", "runtime": 4, "file": 5})
def runtime_behind(goal, world):
    world["nodes"]["pve2"]["runtime"]["version"] = 4


@breaks(
    "warning runtime-not-file",
    data={"node": "pve2", "of": "pve2", "runtime": {0: "10.66.9.2"}, "file": {0: "10.66.0.2"}},
)
def runtime_addresses(goal, world):
    world["nodes"]["pve2"]["runtime"]["nodes"]["pve2"]["addresses"][0] = "10.66.9.2"


@breaks()
def secauth_with_the_cipher_taken_away(goal, world):
    """Authenticated and not encrypted, which corosync takes."""
    rewrite(world, edit(conf(), "secauth: on", "secauth: on\n  crypto_cipher: none"))


@breaks("error conf-none", "warning conf-unparsable", "warning next-start")
def compression_model_none(goal, world):
    """What knet itself calls no compression is no word of the file: corosync refuses it."""
    rewrite(world, edit(conf(), "  version: 2", "  knet_compression_model: none\n  version: 2"))


@breaks()
def a_key_in_a_file_of_its_own(goal, world):
    rewrite(world, conf(totem={"keyfile": "/etc/corosync/mine"}))
    everywhere(world, "authkey", None)


@breaks("error authkey-missing", data={"node": "pve1"})
def a_hash_without_a_cipher_needs_the_key(goal, world):
    rewrite(world, conf(totem={"secauth": None, "crypto_hash": "sha256"}))
    everywhere(world, "authkey", None)


@breaks("warning authkey-differs", data={"groups": [["pve1"], ["pve2"]]})
def two_keys_that_nobody_reads(goal, world):
    rewrite(world, conf(totem={"keyfile": "/etc/corosync/mine"}))
    world["nodes"]["pve2"]["authkey"]["sha256"] = "cd" * 32


def newer(world, *nodes):
    for node in nodes:
        world["nodes"][node]["corosync"] |= {"version": "3.1.11", "encrypts": True}


@breaks()
def encryption_that_a_newer_corosync_has_by_itself(goal, world):
    rewrite(world, conf(totem={"secauth": None}))
    newer(world, "pve1", "pve2")


@breaks("warning crypto-off", "warning versions-mixed")
def encryption_that_only_one_has_by_itself(goal, world):
    rewrite(world, conf(totem={"secauth": None}))
    newer(world, "pve2")


@breaks("error crypto-off", data={"networks": ["public"]})
def a_new_public_link_without_encryption(goal, world):
    rewrite(world, edit(conf(), "secauth: on", "secauth: off"))
    goal["links"][1] = goal["links"][0] | {"network": "public", "addresses": two(PUBLIC)}


def open_links(world, *nodes):
    rewrite(world, edit(conf(), "secauth: on", "secauth: off"))
    newer(world, *nodes)


@breaks(
    "error crypto-off",
    "warning next-start",
    "warning versions-mixed",
    data={"nodes": ["pve2"]},
)
def a_corosync_that_does_not_start_without_encryption(goal, world):
    """Upgraded, and not started since."""
    open_links(world, "pve2")


@breaks(
    "error conf-none",
    "warning conf-unparsable",
    "error node-silent",
    "error corosync-stopped",
    data={"silent": ["pve2"]},
)
def no_copy_parses_and_a_node_is_silent(goal, world):
    no_copy_parses(goal, world)
    world["nodes"]["pve1"] |= {"runtime": None, "corosync": {"version": "3.1.7", "state": "inactive"}}
    del world["nodes"]["pve2"]


@breaks("warning next-start", "warning copies-differ", "warning runtime-version", data={"nodes": ["pve2"]})
def a_local_file_that_corosync_refuses(goal, world):
    rewrite(world, conf(version=6), "pve2", ["local"])
    world["nodes"]["pve2"]["refused"] = "parse error in config: No interfaces defined"


@breaks("warning next-start", "warning copies-differ", "warning runtime-version", data={"nodes": ["pve2"]})
def a_local_file_that_is_old(goal, world):
    rewrite(world, conf(version=4), "pve2", ["local"])


@breaks(
    "warning conf-grammar",
    "warning copies-differ",
    "warning copy-dropped",
    "warning next-start",
    "warning runtime-version",
    data={"nodes": ["pve2"]},
)
def a_local_file_without_the_nodeid(goal, world):
    rewrite(world, edit(conf(version=6), "    nodeid: 2\n", ""), "pve2", ["local"])


@breaks(
    "warning copies-differ",
    "warning copy-dropped",
    "warning next-start",
    "warning runtime-version",
    data={"nodes": ["pve2"]},
)
def a_local_file_with_another_nodeid(goal, world):
    rewrite(world, edit(conf(version=6), "    nodeid: 2\n", "    nodeid: 7\n"), "pve2", ["local"])


@breaks(
    "error name-missing",
    "error node-not-in-cluster",
    "warning no-quorum",
    "warning runtime-not-file",
    data={"position": 1},
)
def an_edit_without_quorum(goal, world):
    rewrite(world, edit(conf(), "    name: pve2\n", ""))
    for row in world["nodes"].values():
        row["quorum"]["quorate"] = row["pmxcfs"]["writable"] = False


@breaks("warning runtime-not-file", data={"node": "pve2", "of": "pve1", "runtime": {}})
def runtime_that_lacks_a_link(goal, world):
    world["nodes"]["pve2"]["runtime"]["nodes"]["pve1"]["addresses"] = {}


@breaks("info qdevice", "warning next-start", nodes=3, data={"nodes": ["pve1", "pve2", "pve3"]})
def a_device_whose_votes_nobody_can_count(goal, world):
    device = "quorum {\n  device {\n    model: net\n  }\n"
    rewrite(world, edit(edit(conf(nodes=3), "quorum {\n", device), "quorum_votes: 1", "quorum_votes: 3"))


@breaks("error next-start", data={"nodes": ["pve1", "pve2"]})
def a_layout_that_keeps_corosync_from_starting(goal, world):
    """The token is only in the file, so that the pillar alone shows no fault."""
    rewrite(world, edit(conf(), "  version: 2", "  token: 1000\n  version: 2"))
    goal["links"][0]["options"] = {"knet_pong_count": "6"}


@breaks("warning next-start", "warning copies-differ", "warning runtime-version", data={"nodes": ["pve2"]})
def a_reload_that_was_refused(goal, world):
    rewrite(world, conf(version=6), "pve2", ["local"])
    world["nodes"]["pve2"]["runtime"]["reload_status"] = 7


@breaks("warning next-start", "warning copies-differ", "warning runtime-version", data={"nodes": ["pve2"]})
def a_file_that_corosync_could_not_check(goal, world):
    """A ring address is a name, and DNS is down: nothing is known of the next start."""
    rewrite(world, conf(version=6), "pve2", ["local"])
    world["nodes"]["pve2"]["refused"] = None


@breaks(
    "error conf-value",
    "error next-start",
    strategy="restart",
    data={"key": "quorum.provider", "value": "other"},
)
def quorum_provider(goal, world):
    rewrite(world, edit(conf(), "provider: corosync_votequorum", "provider: other"))


@breaks("warning token-short", data={"token": 500})
def token_short(goal, world):
    for row in world["nodes"].values():
        row["runtime"]["token"] = 500


@breaks("warning conf-section-unknown", data={"section": "amf"})
def a_section_of_long_ago(goal, world):
    rewrite(world, conf() + "amf {\n  mode: disabled\n}\n")
