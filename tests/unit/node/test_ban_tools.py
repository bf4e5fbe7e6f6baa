"""A ban tool is reported while it runs and could ban another node."""

import pytest
from pve_corosync.node import ban_tools, subprocesses

PEERS = ["10.66.0.2", "198.51.100.2", "2001:db8::2"]
FAIL2BAN = "These IP addresses/networks are ignored:\n|- 10.66.0.0/24\n|- 198.51.100.2\n`- 2001:db8::/64\n"
CROWDSEC = 'whitelist:\n  ip: [198.51.100.2, "2001:DB8:0::2"]\n  cidr:\n    - "10.0.0.0/8"\n'


@pytest.mark.parametrize(
    ("unit", "listing", "tools"),
    [
        ("none", "", []),
        ("fail2ban", "No IP address/network is ignored\n", ["fail2ban"]),
        ("fail2ban", FAIL2BAN, []),
        ("fail2ban", FAIL2BAN.replace("100.2", "100.25"), ["fail2ban"]),
        ("crowdsec", CROWDSEC, []),
        ("sshguard", "127.0.0.0/8\n::1/128\n", ["sshguard"]),
    ],
)
def test_a_running_tool_is_listed_unless_it_exempts_every_peer(monkeypatch, unit, listing, tools):
    def run(command, *_options):
        if command[0] == "systemctl":
            return subprocesses.Result(0 if command[-1] == unit else 3, "", "", 0.0)
        assert command == ban_tools.TOOLS[unit]
        return subprocesses.Result(0, listing, "", 0.0)

    monkeypatch.setattr(subprocesses, "run", run)
    assert ban_tools.list_unexempting(PEERS) == tools
