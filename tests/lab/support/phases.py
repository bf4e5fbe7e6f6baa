"""What the lab tests of the phases after the links share."""

import contextlib
import json
import shlex

from lab import saved_states
from lab.cluster import MASTER, wait_for
from lab.runbook import commands

PUBLIC = {"pve1": "198.51.101.10", "pve2": "198.51.102.10"}
VRACK = {"pve1": "10.66.0.1", "pve2": "10.66.0.2"}
SERVICES = ("pve-cluster", "corosync", "pve-firewall", "pvestatd", "pvedaemon", "pveproxy")


def run(lab, *words):
    """Return exit code and report of a function of the runner."""
    done = lab.salt_run("--out=json", *words, timeout=300)
    assert done.stdout.startswith("{"), done
    print(done.stderr)
    return done.returncode, json.loads(done.stdout)


def reach_failover(lab):
    """Bring a lab to where a whole failover leaves it while every network works."""

    def fail_over(_lab):
        lab.wait_minions()
        code, report = run(lab, "corosync.failover")
        assert code == 0, report

    saved_states.reach(lab, "failover", fail_over)


def ready(lab, *nodes):
    """Return exit code and what an operator sees who asks whether nodes may be rebooted."""
    done = lab.salt_run("corosync.ready", *nodes)
    print(done.stdout)
    return done.returncode, flat(done.stdout)


def orchestrate(lab, name):
    """Return exit code and what an operator sees of an orchestration, without the breaks of its lines."""
    done = lab.salt_run("state.orchestrate", f"orch.{name}", timeout=400)
    print(done.stderr)
    print(done.stdout)
    return done.returncode, flat(f"{done.stdout}\n{done.stderr}")


def flat(text):
    """Return a text with its lines joined: a phrase may go on in the next line of a screen.

    A command that goes on has a backslash, which a shell drops too.
    """
    return " ".join(text.replace(" \\\n", " ").split())


def heal(lab):
    """Repair every network, and wait until Corosync has every link of every pair back, in both directions."""
    lab.heal()
    wait_for(lambda: all(map(lab.connected, lab.nodes)), 60, every=0.5, what="all links to come back")


def codes(report, severity="error"):
    """Return the codes of a report's findings; of all severities with None."""
    return [item["code"] for item in report["findings"] if severity in (None, item["severity"])]


def fail_back_while_connected(lab, *words):
    """Repeat a failback that is refused because its lossy link is down, as it is most of the time."""
    for _ in range(60):
        code, report = run(lab, "corosync.failback", *words)
        if report["result"] != "refused" or "goal-cannot-carry" not in codes(report):
            break
    return code, report


def texts(report):
    return " | ".join(item["text"] for item in report["findings"])


def failing(report):
    """Return the items of an exit checklist that are not true."""
    return [item["item"] for item in report["checklist"] if not item["ok"]]


def starts(lab, *services):
    """Return when each service of each node was started last."""
    ask = ["systemctl", "show", "-p", "Id,ActiveEnterTimestampMonotonic", *(services or SERVICES)]
    return {node: lab.exec(node, ask, check=True).stdout for node in lab.nodes}


@contextlib.contextmanager
def undisturbed(lab):
    """Insist that each node keeps its pve-cluster and its certificate through the block."""

    def read():
        command = ["openssl", "x509", "-noout", "-fingerprint", "-in", "/etc/pve/local/pve-ssl.pem"]
        return starts(lab, "pve-cluster"), [lab.exec(node, command, check=True).stdout for node in lab.nodes]

    before = read()
    yield
    assert read() == before


def members(lab, node):
    """Return the addresses in `.members` of a node."""
    return {
        name: row.get("ip")
        for name, row in json.loads(lab.read(node, "/etc/pve/.members"))["nodelist"].items()
    }


def logins(lab, node):
    """Return from where root has logged in on a node, oldest first."""
    said = lab.exec(
        node, ["journalctl", "--no-pager", "-o", "cat", "-t", "sshd", "-t", "sshd-session"]
    ).stdout
    return [line.split(" from ")[1].split()[0] for line in said.splitlines() if line.startswith("Accepted ")]


def typed(lab, section, number, on=MASTER, instead=()):
    """Type a command of a section of docs/runbook.md; return its exit code and its screen, on one line.

    What it printed while it worked stands behind its report.

    instead
        (word of the page, word) pairs: the name of a run is another one every time
    """
    line = lab.retarget(commands(section)[number])
    for old, new in instead:
        assert old in line, line
        line = line.replace(old, new)
    done = lab.exec(on, shlex.split(line), timeout=400)
    print(done.stderr, done.stdout, sep="\n")
    return done.returncode, flat(f"{done.stdout} {done.stderr}")


def arm_ha(lab):
    """Put the guest of pve1 under HA, and wait until that node's watchdog is open."""
    lab.exec("pve1", ["ha-manager", "add", "vm:100", "--state", "started"], check=True)
    wait_for(lambda: watchdog_open(lab), 30, what="the LRM of pve1 to open the watchdog")


def watchdog_open(lab):
    return lab.exec("pve1", ["test", "-e", "/run/watchdog-mux.active/lrm"]).returncode == 0


def calls(lab, node):
    """Return what the HA programs of a node did, oldest first, without its status questions."""
    said = lab.exec(node, ["cat", "/var/log/ha-manager-calls.log"]).stdout
    rows = [(float(line.split()[0]), line.split(maxsplit=2)[2]) for line in said.splitlines()]
    return [row for row in rows if row[1] not in ("ha-manager status", "ha-manager help")]


def ha_touched(lab):
    """Return what released HA, stopped or started a part of it, or fenced a node."""
    said = [f"{node} {what}" for node in lab.nodes for _, what in calls(lab, node)]
    return [
        what for what in said if "crm-command" in what or what.endswith(("stop", "start")) or "FENCE" in what
    ]
