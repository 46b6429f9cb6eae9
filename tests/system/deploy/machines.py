"""Boots three machines with systemd, and follows docs/operate/deploy.md with kv."""

import contextlib
import os
import re
import shutil
import signal
from pathlib import Path

from support import REFERENCE, attempt, expect, manual, run, start, step, wait_until

GUARD_CONFIG = """
[cluster]
name = "web"
profile = "lan"
insecure = true
[vip]
addresses = ["10.0.0.100/16"]
[hook]
active = ["/bin/sh", "-c", "touch /var/lib/understudy/balance/escaped /var/lib/understudy/guard/active"]
""" + "".join(f"""
[[node]]
name = "{name}"
address = "10.0.0.{number}:7201"
admin = "10.0.0.{number}:8201"
interface = "eth0"
priority = {200 - number}
data = "data"
""" for number, name in enumerate("ab", 1))

BALANCE_CONFIG = """
[cluster]
name = "dns"
profile = "lan"
[zone]
name = "example.test"
[[node]]
name = "a"
address = "127.0.0.1:7301"
dns = "127.0.0.1:53"
data = "data"
[[backend]]
name = "kv"
address = "10.0.0.1:6379"
"""

SHOP_CONFIG = """
[cluster]
name = "tickets"
profile = "lan"
[service.shop]
state = "rocksdb"
[[node]]
name = "a"
address = "127.0.0.1:7401"
admin = "127.0.0.1:8401"
data = "data"
"""


def guide(name):
    """Returns a block of the guide, with kv in place of shop, and with a Redis port for each node."""
    block = manual(name, "docs/operate/deploy.md").replace("shop", "kv")
    return re.sub(r'admin = "(.*):8101"\n', r'\g<0>redis = "\1:6379"\n', block)


class Machine:
    """A copy of a Debian system that runs systemd in a container. The host name is the node's name."""

    def __init__(self, name, address, system, network):
        self.name = name
        self.root = system.with_name(f"{system.name}-{name}")
        self.address = address
        run("cp", "-a", "--reflink=auto", system, self.root)
        (self.root / "etc/hostname").write_text(name + "\n")
        network.add_host(address)

    def boot(self):
        own_cgroup = re.search(r"^0::(.*)", Path("/proc/self/cgroup").read_text(), re.MULTILINE)[1]
        self._cgroup = Path(f"/sys/fs/cgroup{own_cgroup}/understudy-check-{os.urandom(4).hex()}")
        self._cgroup.mkdir()
        self._nspawn = start(
            self.root.with_suffix(".log"), "sh", "-c", 'echo $$ >"$0" && exec "$@"', self._cgroup / "cgroup.procs",
            "systemd-nspawn", "--boot", "--directory", self.root, "--register=no", "--keep-unit", "--link-journal=no",
            "--console=read-only", "--capability=CAP_NET_ADMIN", f"--network-namespace-path=/run/netns/{self.address}")
        init = self._cgroup / "payload/init.scope/cgroup.procs"
        self._init = wait_until(f"{self.name} runs systemd", lambda: init.exists() and init.read_text().split())[0]
        wait_until(f"{self.name} has booted",
                   lambda: self.attempt("systemctl is-system-running")[1].strip() in ("running", "degraded"))

    def shut_down(self):
        self.power_off()
        self.wait_until_off()

    def power_off(self):
        self._nspawn.send_signal(signal.SIGTERM)

    def wait_until_off(self):
        self._nspawn.wait(120)
        for directory, _, _ in os.walk(self._cgroup, topdown=False):
            os.rmdir(directory)

    def _shell(self, script):
        return ("nsenter", "--all", "--target", self._init, "env", "-i", "-C", "/root", "PATH=/usr/local/bin:/usr/sbin:/usr/bin",
                f"node={self.name}", "sh", "-ec", script)

    def run(self, script):
        return run(*self._shell(script), timeout=180)

    def attempt(self, script):
        return attempt(*self._shell(script), timeout=180)

    def unit(self, key, program="kv"):
        """Returns a property of the unit understudy@PROGRAM."""
        return self.run(f"systemctl show --value --property {key} understudy@{program}").strip()


@contextlib.contextmanager
def booted(names, system, network):
    """Yields running machines with the addresses 10.0.0.1, 10.0.0.2 and so on."""
    # systemd-nspawn then uses only cgroup v2, even on a machine that also has cgroup v1.
    if run("stat", "-f", "-c", "%T", "/sys/fs/cgroup").strip() != "cgroup2fs":
        run("mount", "-t", "cgroup2", "none", "/sys/fs/cgroup")
    machines = [Machine(name, f"10.0.0.{number}", system, network) for number, name in enumerate(names, 1)]
    # All machines get their signal first, because a node that the majority needs waits for as long as another node runs.
    with contextlib.ExitStack() as cleanup, contextlib.ExitStack() as signals:
        for machine in machines:
            cleanup.callback(network.remove_host, machine.address)
            machine.boot()
            cleanup.callback(machine.wait_until_off)
            signals.callback(machine.power_off)
        yield machines


def check_unit(machine):
    step("verifying the unit, and running the package's single node")
    units = " ".join(f"understudy@{program}.service" for program in ("kv", "guard", "balance"))
    findings = machine.run(f"systemd-analyze verify {units}")
    expect(not findings, f"systemd-analyze verify reports:\n{findings}")
    print("  " + machine.run("systemd-analyze security --threshold=20 understudy@kv.service").splitlines()[-1])
    expect(machine.unit("ActiveState") == "inactive", "the installation has started a node")
    machine.run(manual("single node", REFERENCE))
    expect(machine.unit("Result") == "success", "the node did not stop cleanly")

    machine.attempt("echo 'no TOML' >>/etc/understudy/kv.toml; systemctl start understudy@kv")
    expect((machine.unit("ActiveState"), machine.unit("NRestarts")) == ("failed", "0"),
           "systemd restarts a node with an invalid configuration")


class Cluster:
    """The cluster of the manual, as seen from the operator's workstation."""

    def __init__(self, machines, workstation):
        step("starting a cluster with TLS and users on three machines")
        self._workstation = workstation
        workstation.mkdir()
        (workstation / "kv.toml").write_text(guide("shop.toml"))
        run("sh", "-ec", guide("credentials"), cwd=workstation)
        for machine in machines:
            shutil.copytree(workstation, machine.root / "root", dirs_exist_ok=True)
            machine.run(guide("each machine"))  # The first node must report its start without a majority.
        code, output = attempt("sh", "-ec", guide("init").replace("kv init --config kv.toml", ""), cwd=workstation)
        expect(code == 1 and "init" in output, f"the nodes must wait for `kv init`:\n{output}")
        run("sh", "-ec", guide("init").replace("kv status --config kv.toml", ""), cwd=workstation)
        wait_until("the cluster has a leader", lambda: attempt("sh", "-ec", guide("init"), cwd=workstation)[0] == 0)

    def call(self, node, *arguments):
        """Repeats an idempotent command at one node until the command succeeds, and returns the reply."""
        body = '{"arguments":["' + '","'.join(arguments) + '"]}'

        def reply():
            code, output = attempt("env", "UNDERSTUDY_TLS=certs", "UNDERSTUDY_SECRET_FILE=ann.secret", "kv", "call",
                                   "--config", "kv.toml", "--node", node, "Command", body, cwd=self._workstation)
            return code == 0 and output
        return wait_until(f"{node} executes {body}", reply)


def check_restarts(machine, cluster):
    step("killing a node, and rebooting its machine")
    cluster.call(machine.name, "SET", "greeting", "hello")
    process = machine.unit("MainPID")
    expect(machine.run(f"stat -c %U /proc/{process}").strip() == "understudy", "the node runs as another user")
    machine.run(f"kill -9 {process}")
    wait_until("systemd has restarted the node", lambda: machine.unit("MainPID") not in (process, "0"))
    expect("hello" in cluster.call(machine.name, "GET", "greeting"), "a write is missing after a crash")
    machine.shut_down()
    machine.boot()
    expect("hello" in cluster.call(machine.name, "GET", "greeting"), "a write is missing after a reboot")


def check_other_programs(machine, peer, shop):
    step("running guard, balance and the starter in the unit's sandbox")
    shutil.copy(shop, machine.root / "usr/local/bin")
    for host, program, config in ((machine, "balance", BALANCE_CONFIG), (machine, "shop", SHOP_CONFIG),
                                  (machine, "guard", GUARD_CONFIG), (peer, "guard", GUARD_CONFIG)):
        (host.root / f"etc/understudy/{program}.toml").write_text(config)
        host.run(f"systemctl start understudy@{program}")
    machine.run("bash -c ': </dev/tcp/127.0.0.1/53'")
    hold = """shop call --config /etc/understudy/shop.toml ticket a1 Hold '{"customer":"ann"}'"""
    wait_until("the starter executes a request", lambda: machine.attempt(hold)[0] == 0)
    state = machine.root / "var/lib/understudy"
    wait_until("guard has run its hook", (state / "guard/active").exists)
    expect("10.0.0.100" in run("ip", "-n", "10.0.0.1", "address"), "guard has not added the virtual address")
    expect(not (state / "balance/escaped").exists(), "a hook can write outside the node's state directory")


def check_upgrade_and_removal(machine, cluster):
    step("upgrading, removing and purging the package")
    config = machine.root / "etc/understudy/kv.toml"
    process = machine.unit("MainPID")
    output = machine.run("dpkg --install /packages/understudy_*.deb")
    expect(machine.unit("MainPID") == process and "Restart the nodes" in output, f"wrong upgrade:\n{output}")
    expect(config.read_text() == guide("shop.toml"), "the upgrade has replaced the configuration")

    machine.run("apt-get remove -y understudy")
    expect(not machine.run("find /proc -maxdepth 1 -user understudy 2>/dev/null || true"), "a node runs after the removal")
    machine.run("dpkg --install /packages/understudy_*.deb; systemctl start understudy@kv")
    expect("hello" in cluster.call(machine.name, "GET", "greeting"), "a write is missing after a reinstallation")

    output = machine.run("apt-get purge -y understudy")
    expect("keeping the data" in output and (machine.root / "var/lib/understudy/kv/data/MANIFEST").exists(),
           f"the purge must keep the data, and say so:\n{output}")
    left = machine.run("find /usr /etc/systemd -name '*understudy*' -o -name kv -o -name guard -o -name balance")
    expect(not left and not config.exists(), f"the purge has left files:\n{left}")


def check_machines(system, shop, network):
    step("booting three machines")
    with booted("abc", system, network) as machines:
        check_unit(machines[0])
        cluster = Cluster(machines, system.with_name("workstation"))
        check_restarts(machines[2], cluster)
        check_other_programs(machines[0], machines[1], shop)
        check_upgrade_and_removal(machines[0], cluster)
