"""A minion with several masters sends its beacon's events while the first of them is down."""

import pytest
import yaml

from tests.support.salt_loaders import build_minion_opts, load_state_run


@pytest.mark.parametrize(
    ("masters", "is_set"), [("192.0.2.1", None), (["192.0.2.1"], None), (["192.0.2.1", "192.0.2.2"], True)]
)
def test_beacons_start_before_the_connection_only_with_several_masters(node, masters, is_set):
    node.tool("corosync-cfgtool", "true")
    main = node.file("etc/salt/minion", yaml.safe_dump({"master": masters, "root_dir": str(node.root)}))
    # a job of a running minion has these, however many masters there are
    opts = build_minion_opts(node.root, conf_file=str(main), master="192.0.2.1", multimaster=True)
    states = load_state_run(opts).modules.state.show_sls("corosync.minion")
    arguments = states["/etc/salt/minion.d/reconnect.conf"]["file"]
    (contents,) = [row["contents"] for row in arguments if "contents" in row]
    settings = yaml.safe_load(contents)
    assert settings.get("beacons_before_connect") is is_set and settings["tcp_keepalive_cnt"]
