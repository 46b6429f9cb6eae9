"""Follows docs/operate/deploy.md with kv on three machines, and then fails the machines under load."""

import json
import re
import time

from hosts import EMULATED_TIMING, in_parallel, wait
from installation import DROP_INS, check_other_programs, check_removal, check_unit
from support import SOURCE, attempt, expect, manual, run, step
from writers import REDIS_PORT, Connection, Writers

# The guide promises about a second. The rest is a margin for a split vote, and for the client's own timeout.
FAILOVER_SECONDS_MAX = 10


def guide(name):
    """Returns a block of the guide, with kv in place of shop."""
    return manual(name, "docs/operate/deploy.md").replace("shop", "kv")


class Cluster:
    """The cluster of the guide, as seen from the operator's workstation. `virtual_address` may be None."""

    def __init__(self, hosts, virtual_address, workstation):
        self.hosts = hosts
        self.workstation = workstation
        self.is_emulated = any(host.is_emulated for host in hosts)
        self.virtual_addresses = [str(virtual_address.ip)] if virtual_address else []

        config = re.sub(r"10\.0\.0\.(\d)", lambda match: hosts[int(match[1]) - 1].address, guide("shop.toml"))
        config = config.replace("partitions = 12\n", "")  # The faults aim at one leader.
        for host in hosts:
            name = f'name = "{host.name}"\n'
            config = config.replace(name, f'{name}redis = "0.0.0.0:{REDIS_PORT}"\ninterface = "{host.interface}"\n')
        if virtual_address:
            config = config.replace("[service.kv]\n", f'[service.kv]\nfailover = "active-passive"\naddresses = ["{virtual_address}"]\n')
        self.config = config + (EMULATED_TIMING if self.is_emulated else "")

    def _operate(self, script):
        return attempt("sh", "-ec", f"export UNDERSTUDY_TLS=certs UNDERSTUDY_SECRET_FILE=ann.secret\n{script}", cwd=self.workstation)

    def create(self):
        step("starting a cluster with TLS and users")
        self.workstation.mkdir()
        (self.workstation / "kv.toml").write_text(self.config)
        run("sh", "-ec", guide("credentials"), cwd=self.workstation)
        for host in self.hosts:
            host.run("mkdir -p certs")
            host.copy(self.workstation / "certs" / host.name, to="certs")
            host.copy(self.workstation / "kv.toml", self.workstation / "users.toml")
            if self.virtual_addresses:
                host.run(f"mkdir -p {DROP_INS}")
                host.copy(SOURCE / "deploy/systemd/virtual-address.conf", to=DROP_INS)
            host.run(guide("each machine"))  # The first node must report its start without a majority.
            host.run("sync")  # Nothing else makes these files durable before the first power cut.
        code, output = self._operate("kv status")
        expect(code == 1 and "init" in output, f"the nodes must wait for `kv init`:\n{output}")
        wait("`init` has created the cluster", lambda: self._operate(guide("init"))[0] == 0)

    def status(self, key):
        """Returns a list of the status document. The list is empty if the cluster is unavailable, or replies too slowly."""
        code, output = self._operate("kv status --json")
        return json.loads(output).get(key, []) if code == 0 else []

    def leader(self):
        def find():
            names = [name for service in self.status("services") if service["name"] == "kv" for name in service["leaders"]]
            return next((host for host in self.hosts if host.name in names), None)
        return wait("the service has a leader", find)

    def wait_until_ready(self, host):
        probe = f"curl -fsS --noproxy '*' --max-time 30 --cacert certs/ca.crt https://{host.address}:8101/readyz"
        wait(f"node {host.name} is ready", lambda: self._operate(probe)[0] == 0)

    def call(self, host, *words):
        """Repeats an idempotent Redis command at `host` until the command succeeds, and returns the reply."""
        def reply():
            try:
                with Connection(host.address, self.workstation, timeout=60) as connection:
                    return connection.call(*words)
            except OSError:
                return None
        return wait(f"node {host.name} executes {words}", reply)


class Faults:
    """Each public method injects one fault, and returns once the machines run again."""

    def __init__(self, cluster, writers, package):
        self._cluster = cluster
        self._writers = writers
        self._package = package

    def kill_leader(self):
        leader = self._cluster.leader()
        process = leader.unit("MainPID")
        expect(leader.run(f"stat -c %U /proc/{process}") == "understudy", "the node runs as another user")
        leader.run(f"kill -9 {process}")
        wait("systemd has restarted the node", lambda: leader.unit("MainPID") not in (process, "0"))

    def step_clock(self):
        """The service's time follows the median of the clocks, so one fast clock must not expire a key."""
        leader = self._cluster.leader()
        self._cluster.call(leader, "SET", "expiring", "x", "EX", "3600")
        # A time server would undo the step. Its client starts again with the next boot.
        leader.run("systemctl stop systemd-timesyncd chrony ntpsec || true; date --set '2 hours'")

        def is_reported():
            findings = self._cluster.status("findings")
            return any(each["code"] == "clock_skew" and re.search(r"\+7[12]\d\d\.", each["reason"]) for each in findings)
        wait("`status` reports a clock that is 7200 s ahead", is_reported)
        expect(self._cluster.call(leader, "EXISTS", "expiring") == "1", "one fast clock has expired a key")
        leader.run("date --set '2 hours ago'")

    def cut_power_of_leader(self):
        leader = self._cluster.leader()
        leader.cut_power()
        wait_for_writes(self._writers, [address for address in self._writers.addresses if address != leader.address])
        leader.power_on()

    def cut_power_of_all(self):
        """As a control, each machine must lose a file that it has not synced. Otherwise a missing fsync would go unnoticed."""
        hosts = self._cluster.hosts
        in_parallel(lambda host: host.run("cd /var/lib/understudy; echo kept >synced; sync synced .; echo lost >unsynced"), hosts)
        in_parallel(lambda host: host.cut_power(), hosts)
        in_parallel(lambda host: host.power_on(), hosts)
        for host in hosts:
            found = host.run("cd /var/lib/understudy; cat *synced; rm *synced").strip("\0\n")
            expect(found == "kept", f"machine {host.name} must keep only its synced file in a power cut, but has {found!r}")

    def reboot_leader(self):
        self._cluster.leader().reboot()

    def upgrade_in_turn(self):
        """Installs the same version again. `make check-upgrade` covers different versions."""
        for host in self._cluster.hosts:
            process = host.unit("MainPID")
            output = host.run(f"dpkg --install {self._package.name}")
            expect(host.unit("MainPID") == process and "Restart the nodes" in output, f"wrong upgrade:\n{output}")
            expect(host.run("cat /etc/understudy/kv.toml") == self._cluster.config.strip(), "the upgrade has replaced the configuration")
            host.run("systemctl restart understudy@kv")
            self._cluster.wait_until_ready(host)


def wait_for_writes(writers, addresses):
    """Waits for two more writes at each address, because the first acknowledgement may have been under way already."""
    for address in addresses:
        goal = writers.count([address]) + 2
        wait(f"{address} acknowledges writes", lambda: writers.count([address]) >= goal)


def describe(host):
    return host.run(f""". /etc/os-release
        echo "{host.name}: $PRETTY_NAME, Linux $(uname -r), $(findmnt -no FSTYPE --target /var/lib/understudy)," \\
          "$(nproc) x$(grep -m 1 'model name' /proc/cpuinfo | cut -d : -f 2)," \\
          "$(awk '/MemTotal/ {{ print int($2 / 1024) }}' /proc/meminfo) MiB, hypervisor: {host.hypervisor}" """)


def check_faults(cluster, package):
    """Injects each fault under load, and prints the report."""
    nodes = [host.address for host in cluster.hosts]
    report = [f"Understudy {cluster.hosts[0].run('kv --version')}, kv with TLS", *in_parallel(describe, cluster.hosts)]
    # Under emulation, clients without a pause would take the CPU time that the machines need to boot.
    pace = {"timeout": 15, "pause": 0.25} if cluster.is_emulated else {"timeout": 1, "pause": 0}

    with Writers(nodes + cluster.virtual_addresses, cluster.workstation, **pace) as writers:
        def settle():
            in_parallel(cluster.wait_until_ready, cluster.hosts)
            wait_for_writes(writers, writers.addresses)

        settle()
        writes_before = writers.count()
        time.sleep(10)
        rate = (writers.count() - writes_before) / 10

        faults = Faults(cluster, writers, package)
        report.append(f"{'longest gap between writes':32}{'at any node':>12}{'at the virtual address' if cluster.virtual_addresses else '':>25}")
        gaps = {}
        for name, inject in {"kill -9 of the leader": faults.kill_leader, "leader's clock 2 hours ahead": faults.step_clock,
                             "power cut of the leader": faults.cut_power_of_leader, "power cut of all three": faults.cut_power_of_all,
                             "reboot of the leader": faults.reboot_leader, "upgrade of each in turn": faults.upgrade_in_turn}.items():
            step(f"under load: {name}")
            began = time.monotonic()
            inject()
            settle()
            gaps[name] = writers.longest_gap(nodes, began)
            virtual_gap = "".join(f"{writers.longest_gap([each], began):23.1f} s" for each in cluster.virtual_addresses)
            report.append(f"  {name:30}{gaps[name]:10.1f} s{virtual_gap}")

    lost = writers.count_lost()
    report.append(f"acknowledged writes: {writers.count()}, lost: {lost}")
    report.append(f"writes per second before the faults: {rate:.0f}, from {len(writers.addresses)} clients that wait for each reply")
    report.append("control: in the power cut of all three, each machine lost a file that it had not synced")
    if cluster.is_emulated:
        report.append("The machines were emulated without KVM, with long timeouts and slow clients. The times and the rate say nothing.")
    print("", *report, "", sep="\n", flush=True)
    expect(lost == 0, "acknowledged writes are lost")
    expect(cluster.is_emulated or gaps["power cut of the leader"] < FAILOVER_SECONDS_MAX, "the failover took too long")


def check_machines(hosts, virtual_address, package, shop, work):
    for host in hosts:
        # The check must never destroy a real node, nor be misled by the remains of an earlier run.
        expect(not host.succeeds("test -e /etc/understudy -o -e /var/lib/understudy/kv"),
               f"{host.address} has /etc/understudy or /var/lib/understudy/kv: use a fresh machine")
    step("installing the package on three machines")
    in_parallel(lambda host: host.install(package), hosts)
    check_unit(hosts[0])
    cluster = Cluster(hosts, virtual_address, work / "workstation")
    cluster.create()
    check_faults(cluster, package)
    check_other_programs(hosts[0], shop)
    check_removal(hosts[0], cluster, package)
