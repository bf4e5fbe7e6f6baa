"""A ``Site`` whose master, minions and commands are those of pytest-salt-factories."""

import contextlib
import json
from concurrent.futures import ThreadPoolExecutor

import attr
import salt.utils.event
import salt.utils.yaml
from saltfactories.daemons.master import SaltMaster
from saltfactories.daemons.minion import SaltMinion

from lab.patience import patient
from lab.state import MASTER
from tests.support.fakes.webhook import Webhook
from tests.support.package_layout import REPO
from tests.support.salt_site import Site

#: only these events start the watch, so that the beacon of one test starts nothing that outlasts it.
WATCH_TAG = "salt/beacon/test/corosync"


def list_reactors():
    """Return the manual's ``reactor`` setting, with the watch's entry narrowed to ``WATCH_TAG``."""
    text = (REPO / "docs/pve-corosync.conf").read_text()
    return salt.utils.yaml.safe_load(text.replace("salt/beacon/*/corosync", WATCH_TAG))["reactor"]


class _OnSimulatedMachine:
    """A daemon with the settings and the programs of its simulated machine.

    The factories' own defaults are those of no installation: a second environment, debug logs, a file buffer
    of 8 KiB and a minion that loops 20 times a second.
    """

    @classmethod
    def default_config(cls, _root_dir, _daemon_id, overrides, **_arguments):
        return overrides

    @classmethod
    def verify_config(cls, _config):
        """Leave the folders to the daemon: the factories would also create /srv/salt on this machine."""

    def cmdline(self, *_args):
        return ["setsid", *self.command]  # Site.silent signals the process group


@attr.s(kw_only=True)
class Master(_OnSimulatedMachine, SaltMaster):
    command = attr.ib()


@attr.s(kw_only=True)
class Minion(_OnSimulatedMachine, SaltMinion):
    command = attr.ib()

    @classmethod
    def write_config(cls, config):
        """Leave out the engine that forwards events. On a simulated node it fails, and restarts for ever."""
        return super().write_config(config | {"engines": []})


class FactorySite(Site):
    """Its master has the reactors of the manual, and the address of ``webhook``."""

    def __init__(self, factories, *args):
        super().__init__(*args)
        self.factories = factories
        self.started = contextlib.ExitStack()

    def up(self):
        self.webhook = self.started.enter_context(Webhook())
        self.settings |= {"reactor": list_reactors(), "pve_corosync_webhook": self.webhook.url}
        super().up()

    def down(self):
        super().down()
        self.started.close()

    def reset(self):
        super().reset()
        self.webhook.received.clear()

    def start_watch(self, kind, data):
        """Put an event on the master's bus as a beacon does, for which the reactor starts the watch."""
        config = self.config
        with salt.utils.event.get_master_event(config, config["sock_dir"], listen=False) as bus:
            assert bus.fire_event(data, f"{WATCH_TAG}/{kind}")

    def _start_daemons(self):
        master = self.factories.salt_master_daemon(
            MASTER, factory_class=Master, **self._describe_daemon(MASTER, "master")
        )
        self.daemons = {MASTER: master} | {
            node: master.salt_minion_daemon(
                self.naming.minion(node), factory_class=Minion, **self._describe_daemon(node, "minion")
            )
            for node in self.nodes
        }
        for daemon in self.daemons.values():
            self.started.callback(daemon.terminate)
        with ThreadPoolExecutor() as pool:
            master.start()
            list(pool.map(lambda node: self.daemons[node].start(), self.nodes))
        self.salt_run_cli = self._use_program(master.salt_run_cli, "salt-run")
        self.salt_cli = self._use_program(master.salt_cli, "salt")

    def _describe_daemon(self, machine, role):
        """Return the arguments for a factory, from the configuration that ``Lab`` has written."""
        path = self.folder / machine / role
        own = {"master-id": MASTER if role == "minion" else None, "log": {"level": "error"}}
        settings = json.loads(path.read_text()) | {"conf_file": str(path), f"pytest-{role}": own}
        return {"overrides": settings, "command": self.command(machine, [f"salt-{role}"])}

    def _use_program(self, create_cli, name):
        """Return a command line factory that runs the master's program, which need not import Salt."""
        cli = create_cli(timeout=round(patient(120)))
        cli.script_name, cli.python_executable = str(self.folder / MASTER / "bin" / name), None
        cli.environ |= self._keeper.environment
        return cli
