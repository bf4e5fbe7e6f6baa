"""The sequence of ``corosync_master.setup``."""

from __future__ import annotations

import shlex
from collections.abc import Collection
from typing import Any

from pve_corosync import __version__, pillar_generator
from pve_corosync.adapters import salt_config
from pve_corosync.api.errors import RunError
from pve_corosync.findings import found
from pve_corosync.messages import format_message
from pve_corosync.node import files
from pve_corosync.plan.protection import plan_protection
from pve_corosync.setup.deployment import Deployment, build_deployment
from pve_corosync.setup.master_change import MasterChange, list_clusters
from pve_corosync.setup.salt_cli import SaltCli
from pve_corosync.setup.site_files import FILE_ROOTS, PILLAR_ROOTS

STATES = ("corosync", "corosync.watch", "corosync.minion")


class Setup(MasterChange):
    """Installs or upgrades this project on a master and its nodes."""

    def __init__(self, cli: SaltCli, target: str, test: bool, protect: bool):
        super().__init__(cli, target, test)
        self.protect = protect

    def run(self) -> list[str]:
        own = salt_config.MasterFiles(self.opts)
        wanted = build_deployment(own.build_drop_in())
        self._check_file_names(own, wanted)
        self.require_idle()
        self.find_nodes()
        self._prepare_master(wanted)
        answers = self._sync_nodes()
        has_pillar = self._provide_pillar(answers)
        has_other_states = self._assign_states()
        if self.test or not has_pillar:
            command = f"salt-call --local corosync_master.setup {shlex.quote(self.target)}"
            command += " protect=True" if self.protect else ""
            return [format_message("setup/do-it" if self.test else "setup/again", command=command)]
        if not self.protect and all(answer["facts"].get("manages_firewall") for answer in answers.values()):
            return [format_message("setup/check")]
        call = f"state.apply {','.join(STATES)}" if has_other_states else "state.apply"
        return [format_message("setup/apply", command=self.format_salt(call)), format_message("setup/probe")]

    def _check_file_names(self, own: salt_config.MasterFiles, wanted: Deployment) -> None:
        """Refuse if the served copy would hide a file of the administrator, or be hidden by other code."""
        served = {name.removeprefix("states/") for name in wanted.served if name.startswith("states/")}
        names = {name for name in served if not name.endswith("__init__.py")} | {"corosync.sls"}
        for root in own.list_own_roots():
            self._report_shared(str(root), [name for name in names if (root / name).exists()], True)
        backends = self.opts["fileserver_backend"]
        for position, backend in enumerate(backends):
            if backend != "roots":
                shared = names.intersection(self.cli.run("fileserver.file_list", f"backend={backend}"))
                self._report_shared(backend, shared, position < backends.index("roots"))

    def _report_shared(self, place: str, names: Collection[str], is_in_front: bool) -> None:
        if "_runners/corosync.py" in names:
            raise RunError(found("setup-conflict", "installed", place=place))
        if not names:
            return
        if not is_in_front or any(name.startswith("_") for name in names):
            raise RunError(found("setup-conflict", place=place, files=sorted(names)))
        self.findings.append(found("setup-hidden", place=place, files=sorted(names)))

    def _prepare_master(self, wanted: Deployment) -> None:
        present = self.disk.read()
        if present == wanted and self.disk.is_loaded():
            return
        if (present.served, present.code) != (wanted.served, wanted.code):
            self.announce(format_message("setup/serve", version=__version__, path=str(self.disk.link)))
        if present.drop_in != wanted.drop_in:
            key = "setup/write" if wanted.drop_in else "setup/delete"
            self.announce(format_message(key, path=str(self.disk.drop_in)))
        if self.announce(format_message("setup/restart")):
            self.deploy(wanted)

    def _sync_nodes(self) -> dict[str, dict]:
        """Return the answers to ``corosync.fleet_facts`` of the nodes that have this release."""
        code = files.code(__file__)["core"]

        def is_current(answer: Any) -> bool:
            return isinstance(answer, dict) and answer.get("facts", {}).get("code", {}).get("core") == code

        if not self.test:
            self.call_nodes(bool, "saltutil.refresh_pillar", "wait=True")
        answers = self.cli.call(self.minions, "corosync.fleet_facts")
        current = {minion: answer for minion, answer in answers.items() if is_current(answer)}
        outdated = sorted(answers.keys() - current.keys())
        if (outdated or self.done) and self.announce(format_message("setup/sync", minions=self.minions)):
            self.call_nodes(dict, "saltutil.sync_all")
            current = self.cli.poll(self.minions, "corosync.fleet_facts", is_current)
            if lacking := sorted(answers.keys() - current.keys()):
                raise RunError(found("setup-node", "code", minions=lacking))
        return current

    def _provide_pillar(self, answers: dict[str, dict]) -> bool:
        """Write the pillar and its top file if there are none; return whether the nodes have a final one."""
        keys = self.call_nodes(list, "pillar.ls")
        if broken := [minion for minion, names in keys.items() if "_errors" in names]:
            raise RunError(found("setup-node", "pillar", minions=broken))
        lacking = [minion for minion, names in keys.items() if "corosync" not in names]
        if not lacking:
            return not self.protect or self._check_protection(answers)
        if len(lacking) < len(keys):
            self.findings.append(found("setup-edit", "some", minions=lacking))
            return False
        name = self._write_pillar(answers)
        if not self._create_top(PILLAR_ROOTS, [name]):
            self._ask_for_top(PILLAR_ROOTS, [name])
            return False
        if not self.test:
            self.call_nodes(bool, "saltutil.refresh_pillar", "wait=True")
            keys = self.call_nodes(list, "pillar.ls")
            if lacking := [minion for minion, names in keys.items() if "corosync" not in names]:
                raise RunError(found("setup-node", "pillar", minions=lacking))
        return True

    def _write_pillar(self, answers: dict[str, dict]) -> str:
        """Write the cluster's pillar unless its file exists, and return the name of the SLS."""
        name = "corosync"
        generated = None
        if len(answers) == len(self.minions):  # in a preview, the nodes may lack the code
            facts = {minion: answer["facts"] for minion, answer in answers.items()}
            generated = pillar_generator.adopt(facts, self.target, self.protect)
            name = self.site.name_pillar(generated.pillar["cluster_name"])
        if self.site.find_pillar(name):
            return name
        text = generated.format_file(salt_config.format_yaml) if generated else ""
        self.findings += generated.findings if generated else []
        root = self.site.find_free_root(PILLAR_ROOTS)
        if not root:
            self.findings.append(found("setup-edit", "pillar", path=f"{name}.sls", lines=text.splitlines()))
        elif self.announce(format_message("setup/write", path=str(root / f"{name}.sls"))):
            self.site.create(root / f"{name}.sls", text)
        return name

    def _check_protection(self, answers: dict[str, dict]) -> bool:
        """Report the lines that existing pillars lack for ``protect``; return whether there are none."""
        is_complete = True
        for config, cluster in list_clusters(answers):
            protection = plan_protection(config, cluster)
            self.findings += protection.findings
            if protection.keys:
                lines = salt_config.format_yaml({"corosync": protection.keys}).splitlines()[1:]
                name = cluster.layout.cluster_name
                self.findings.append(found("setup-edit", "protect", cluster=name, lines=lines))
                is_complete = False
        return is_complete

    def _assign_states(self) -> bool:
        """Create or check the top file; return whether a highstate would apply anything but these states."""
        if self._create_top(FILE_ROOTS, list(STATES)) and self.test:
            return False
        tops = self.read_tops()
        if missing := [name for name in STATES if any(name not in top for top in tops)]:
            self._ask_for_top(FILE_ROOTS, missing)
        return any(top != {*STATES} for top in tops)

    def _create_top(self, kind: str, names: list[str]) -> bool:
        """Create a top file if there is none, and return whether that was so."""
        root = self.site.find_free_root(kind)
        if not root or self.site.find_top(kind):
            return False
        if self.announce(format_message("setup/write", path=str(root / self.site.top_name))):
            self.site.create(root / self.site.top_name, "\n".join([*self._format_top(names), ""]))
        return True

    def _ask_for_top(self, kind: str, names: list[str]) -> None:
        path = str(self.site.find_top(kind) or format_message(f"setup/top-of-{kind}"))
        self.findings.append(found("setup-edit", path=path, lines=self._format_top(names)))

    def _format_top(self, names: list[str]) -> list[str]:
        target = self.target.replace("'", "''")
        return ["base:", f"  '{target}':", *(f"    - {name}" for name in names)]
