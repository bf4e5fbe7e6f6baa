"""An operator who types the commands of a screen into a ``GuestCluster``."""

import re
import shlex

from pve_corosync.cluster import ha_services
from pve_corosync.tools.guests import KINDS

from tests.support.simulator.guest_cluster import ROUND_S, format_sections

#: a program's name and what follows it, up to the end of its clause.
_COMMAND = re.compile(
    r"\b(?:salt-run|salt \S+ (?:cmd\.run|pvesr\.end_receives)|ha-manager(?! on )"
    r"|zpool|zfs|vgchange|mount|pvesm|pvesr|qm|pct) "
    r"(?:[^;.,]|[.,](?=\S))*"
    r"|\bsalt \S+ saltutil\.sync_all"
)
#: the command that makes each storage readable, if it has survived.
ATTACH = {
    "zpool import -f tank": "tank",
    "vgchange -ay pve": "thin",
    "mount /mnt/bulk": "bulk",
    "mount /mnt/plain": "plain",
}


def list_commands(text):
    """Return ``(command, the last node that was named before it)`` of each command in a text."""
    return [
        (match[0].strip(), ["", *re.findall(r"\bpve\d\b", text[: match.start()])][-1])
        for match in _COMMAND.finditer(text)
    ]


def type_all(cluster, text):
    """Type all commands of a text, each of which must succeed."""
    commands = list_commands(text)
    assert commands
    for line, node in commands:
        assert type_command(cluster, line, node) == "", line


def type_command(cluster, line, node=""):
    """Type a command, and return its error. One that the programs do not have fails the test."""
    program, *words = shlex.split(line)
    if line in ATTACH:
        if (node, ATTACH[line]) not in cluster.dormant:
            return "no such device"
        cluster.dormant.remove((node, ATTACH[line]))
        return ""
    programs = {"salt-run": _run_runner, "salt": _run_on_minion, "ha-manager": _run_ha_manager}
    programs |= {"pvesm": _run_pvesm, "pvesr": _run_pvesr}
    return programs[program](cluster, words)


def list_pasted(remedy):
    """Return the commands that a remedy has on lines of their own."""
    return [line.strip() for line in remedy.splitlines() if line.startswith("  ")]


def paste(cluster, remedy, node=""):
    """Run those lines without a pause, as the shell of a node does."""
    is_skipped = False
    for line in list_pasted(remedy):
        has_failed = is_skipped or bool(_run_in_shell(cluster, line.removesuffix(" &&"), node))
        is_skipped = has_failed and line.endswith(" &&")


def _run_in_shell(cluster, line, node):
    if loop := re.fullmatch(r"(while|until) (.+); do sleep (\d+); done", line):
        for _ in range(200):
            if bool(_run_in_shell(cluster, loop[2], node)) == (loop[1] == "while"):
                return ""
            cluster.wait(int(loop[3]))
        raise AssertionError(f"it does not end: {line}")
    match shlex.split(line.replace("$(hostname)", node)):
        case ["grep", "-qw", service, "/etc/pve/ha/manager_status"]:
            return "" if service in cluster.status else "no match"
        case ["mv", old, new]:
            source, folder, vmid = re.fullmatch(r"/etc/pve/nodes/(\w+)/(.+)/(\d+)\.conf", old).groups()
            assert new == old.replace(source, node)
            if cluster.configs[vmid][:2] != [source, folder]:
                return "No such file or directory"
            cluster.configs[vmid][0] = node
            return ""
        case ["salt-call", "--local", *call]:
            return _run_on_minion(cluster, [node, *call])
        case ["salt", "-L", minions, *call]:
            return "".join(_run_on_minion(cluster, [minion, *call]) for minion in minions.split(","))
        case ["qm" | "pct", *_]:
            return _run_on_minion(cluster, [node, "cmd.run", line])
    return type_command(cluster, line, node)


def _run_runner(cluster, words):
    function, *arguments = words
    options = dict(word.split("=") for word in arguments if "=" in word)
    subjects = [word for word in arguments if "=" not in word]
    if function == "corosync.status":
        return ""
    force = options.pop("force").split(",") if "force" in options else []
    report = cluster.type(function.removeprefix("corosync."), *subjects, force=force, **options)
    return report["summary"] if report["retcode"] else ""


def _run_on_minion(cluster, words):
    minion, function, *arguments = words
    node = minion.partition(".")[0]
    lacking = [key for key, value in cluster.returns.items() if value == f"'{key[0]}' is not available."]
    if function == "saltutil.sync_all":
        for key in lacking:
            if key[1] == node:
                del cluster.returns[key]
        return ""
    if (function, node) in lacking:
        return cluster.returns[function, node]
    (line,) = arguments
    if function == "pvesr.end_receives":
        cluster.pvesr_end_receives(node, line.split(","))
        return ""
    if pause := re.fullmatch(r"sleep (\d+) && (.+)", line):
        cluster.wait(int(pause[1]))
        line = pause[2]
    program, verb, vmid, *options = shlex.split(line)
    if program == "ha-manager":
        return _run_ha_manager(cluster, [verb, vmid, *options])
    home, folder, _text = cluster.configs[vmid]
    assert (program, verb) == ("pct" if folder == "lxc" else "qm", "start")
    if node != home or not (cluster.has_disks(vmid, node) and cluster.has_surroundings(vmid, node)):
        return "start failed"
    if f"{KINDS[folder]}:{vmid}" in cluster.status:
        return "HA has not let go of the guest"
    cluster.start(vmid, node)
    return ""


def _run_ha_manager(cluster, words):
    match words:
        case ["set", service, *options]:
            return cluster.set_service(service, **_parse_options(options, "state", "failback"))
        case ["crm-command", "node-maintenance", "disable", node]:
            cluster.maintenance_ends[node] = cluster.clock + 3 * ROUND_S
            return ""
        case ["groupset", group, *options]:
            values = _parse_options(options, "nofailback", "restricted")
            return _edit(cluster, ha_services.GROUPS, f"group:{group}", values)
        case ["rules", "set", kind, rule, *options]:
            return _edit(
                cluster, ha_services.RULES, f"{kind}:{rule}", _parse_options(options, "strict", "disable")
            )
    raise AssertionError(words)


def _run_pvesm(cluster, words):
    verb, storage, *options = words
    assert verb == "set"
    (head,) = [head for head in cluster.read_sections("storage.cfg") if head.endswith(f":{storage}")]
    return _edit(cluster, "storage.cfg", head, _parse_options(options, "disable", "nodes"))


def _run_pvesr(cluster, words):
    match words:
        case ["delete", job, "--force"]:
            del cluster.replication[job]
        case ["run", "--id", job]:
            vmid = job.partition("-")[0]
            cluster.replicate(vmid, cluster.configs[vmid][0], cluster.replication[job]["target"])
        case _:
            raise AssertionError(words)
    return ""


def _parse_options(words, *allowed):
    options = {key.removeprefix("--"): value for key, value in zip(words[::2], words[1::2], strict=True)}
    assert set(options) <= set(allowed)
    return options


def _edit(cluster, name, head, options):
    rows = cluster.read_sections(name)
    rows[head] |= options
    cluster.texts[name] = format_sections(rows)
    return ""
