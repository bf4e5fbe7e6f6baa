"""Reloads of a real process that, like Proxmox VE's daemons, dies of a signal while it reloads."""

import os
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from pve_corosync.node import files, service_reload, services
from pve_corosync.node.wait import poll_until
from pve_corosync.tools import system
from pve_corosync.tools.salt_errors import OWED_ERROR
from salt.exceptions import CommandExecutionError

from tests.support.fakes import fake_dpkg
from tests.support.fakes._pve_world import REPO, World

pytestmark = pytest.mark.slow

#: it works, and postpones a reload, while the file ``working`` exists.
PROGRAM = """
import os, sys, time
sys.path.insert(0, sys.argv[1])
import daemon_lib
daemon_lib.LOAD_SECONDS = 0.8
daemon = daemon_lib.Daemon()
while True:
    while os.path.exists("working"):
        time.sleep(0.02)
    if not daemon.sleep(0.02):
        break
"""
SYSTEMCTL = """
pid=$(cat "$WORLD/pid")
case $1 in
    show) for unit; do case $unit in *.service)
              state=inactive
              if [ $unit = pvestatd.service ]; then
                  kill -0 $pid 2>/dev/null && state=active
                  [ ! -e "$WORLD/started" ] || state=active
                  [ ! -e "$WORLD/reloading" ] || state=reloading
              fi
              printf 'Id=%s\\nLoadState=loaded\\nActiveState=%s\\n' $unit $state
              printf 'MainPID=%s\\nCanReload=yes\\n\\n' $pid ;;
          esac; done ;;
    reload-or-restart) sleep 0.2; kill -HUP $pid; [ ! -e "$WORLD/twice" ] || { sleep 0.4; kill -HUP $pid; } ;;
    kill) kill -HUP $pid ;;
    start) touch "$WORLD/started" ;;
esac
"""


class Service:
    """The process, and what systemd and the journal report of it."""

    def __init__(self, node):
        self.node = node
        self.folder = node.bin.parent
        self.log = self.folder / "log"
        (self.folder / "daemon.py").write_text(PROGRAM)
        command = [sys.executable, "daemon.py", str(REPO / "lab/standins")]
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, cwd=self.folder, stderr=log)
        threading.Thread(target=self.process.wait).start()
        (self.folder / "pid").write_text(str(self.process.pid))
        (node.root / "proc").mkdir(exist_ok=True)
        (node.root / f"proc/{self.process.pid}").symlink_to(f"/proc/{self.process.pid}")
        node.tool("systemctl", SYSTEMCTL)
        node.tool("journalctl", 'cat "$WORLD/log"')
        self.wait_for_line("starting server")
        poll_until(lambda: "no handler" * service_reload._is_loading(self.process.pid), 20, 0.02)

    def count(self, line):
        return self.log.read_text().splitlines().count(line)

    def wait_for_line(self, line):
        poll_until(lambda: "" if self.count(line) else line, 20, 0.02)

    def send_signal(self):
        """Reload it as somebody else would."""
        os.kill(self.process.pid, signal.SIGHUP)
        self.wait_for_line(system.SIGNALLED)

    def start_work(self):
        (self.folder / "working").touch()
        threading.Event().wait(0.2)

    def is_back(self, times):
        return self.process.returncode is None and self.count("restarting server") == times


@pytest.fixture
def service(tmp_path, monkeypatch):
    node = World(tmp_path, monkeypatch)
    node.mount()
    monkeypatch.setattr(files, "root", lambda: str(node.root))
    running = Service(node)
    yield running
    running.process.kill()


def reload():
    return service_reload.reload_service("pvestatd")


def test_a_reload_ends_when_the_daemon_is_back(service):
    assert reload() == "reloaded" and service.is_back(1)
    assert reload() == "reloaded" and service.is_back(2)


def test_the_firewall_gets_its_signal_without_the_slow_reload_command(service):
    service.node.tool("systemctl", SYSTEMCTL.replace("pvestatd", "pve-firewall"))
    for times in (1, 2):
        assert service_reload.reload_service("pve-firewall") == "reloaded" and service.is_back(times)
    signal_main = "systemctl kill --kill-whom=main --signal=HUP pve-firewall.service"
    assert service.node.calls("systemctl kill") + service.node.calls("systemctl reload") == [signal_main] * 2


def test_while_dpkg_runs_a_reload_stays_owed(service):
    node = service.node
    node.file("etc/hosts", "")
    fake_dpkg.write_database(node.root, {})
    marker = node.file(services.DUE.lstrip("/"), "")
    with (
        fake_dpkg.hold_lock(node.root) as pid,
        pytest.raises(CommandExecutionError, match=f"{OWED_ERROR}.*process {pid}"),
    ):
        node.salt["corosync.refresh_services"](always=True)
    assert service.is_back(0) and marker.exists()
    node.salt["corosync.refresh_services"](always=True)
    assert service.is_back(1) and not marker.exists()


def test_two_jobs_take_turns(service):
    with ThreadPoolExecutor() as pool:
        outcomes = [pool.submit(reload) for _ in range(2)]
    assert [outcome.result() for outcome in outcomes] == ["reloaded"] * 2 and service.is_back(2)


def test_a_reload_waits_while_the_daemon_loads_for_another_caller(service):
    service.send_signal()
    service.wait_for_line(system.EXECUTING)
    poll_until(lambda: "" if service_reload._is_loading(service.process.pid) else "not loading", 20, 0.01)
    assert reload() == "reloaded" and service.is_back(2)


def test_a_reload_waits_for_the_reload_command_of_another_caller(service):
    marker = service.folder / "reloading"
    marker.touch()
    threading.Timer(0.5, lambda: (service.send_signal(), marker.unlink())).start()
    assert reload() == "reloaded" and service.process.returncode is None


def test_a_reload_adds_no_signal_to_one_that_is_still_pending(service):
    service.start_work()
    service.send_signal()
    threading.Timer(1.0, (service.folder / "working").unlink).start()
    assert reload() == "reloaded" and service.is_back(1)
    assert service.node.calls("systemctl reload") == []


def test_a_daemon_that_the_reload_has_ended_is_started(service):
    (service.folder / "twice").touch()
    assert reload() == "restarted"
    assert service.process.returncode == -signal.SIGHUP
    assert service.node.calls("systemctl start") == ["systemctl start pvestatd.service"]


def test_a_pvestatd_that_a_storage_keeps_busy_fails_nothing(service, monkeypatch):
    monkeypatch.setattr(services, "PVESTATD_PATIENCE_S", 0.2)
    service.start_work()
    report = services.reload(everything=True)
    assert report["failed"] == [] and report["services"]["pvestatd"]["why"]
    with pytest.raises(service_reload.Postponed):
        service_reload.reload_service("pvestatd", 0.2)
    assert service.count(system.SIGNALLED) == 1
