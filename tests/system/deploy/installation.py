"""The checks of machines.py that need one machine: the systemd unit, the other programs, and the removal of the package."""

from hosts import EMULATED_TIMING, wait
from support import REFERENCE, expect, manual, step

DROP_INS = "/etc/systemd/system/understudy@kv.service.d"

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
data = "/var/lib/understudy/balance/data"
[[backend]]
name = "kv"
address = "127.0.0.1:6379"
"""

SHOP_CONFIG = """
[cluster]
name = "tickets"
profile = "lan"
[service.shop]
[[node]]
name = "a"
address = "127.0.0.1:7401"
admin = "127.0.0.1:8401"
data = "/var/lib/understudy/shop/data"
"""


def timing_for(host):
    return EMULATED_TIMING if host.is_emulated else ""


def check_unit(host):
    step("verifying the unit, and running the package's single node")
    units = " ".join(f"understudy@{program}.service" for program in ("kv", "guard", "balance"))
    findings = host.run(f"systemd-analyze verify {units}")
    expect(not findings, f"systemd-analyze verify reports:\n{findings}")
    print("  " + host.run("systemd-analyze security --threshold=20 understudy@kv.service").splitlines()[-1])
    expect(host.unit("ActiveState") == "inactive", "the installation has started a node")
    # The cluster keeps its records in memory, so this node shows that RocksDB works in the sandbox.
    host.run("""sed -i '/^.service.kv.$/a state = "rocksdb"' /etc/understudy/kv.toml""")
    host.run("cat >>/etc/understudy/kv.toml", input=timing_for(host))
    host.run(manual("single node", REFERENCE))
    expect(host.unit("Result") == "success", "the node did not stop cleanly")

    host.attempt("echo 'no TOML' >>/etc/understudy/kv.toml; systemctl start understudy@kv")
    expect((host.unit("ActiveState"), host.unit("NRestarts")) == ("failed", "0"),
           "systemd restarts a node with an invalid configuration")


def check_other_programs(host, shop):
    """nginx.py runs guard."""
    step("running balance and the starter in the unit's sandbox")
    host.copy(shop, to="/usr/local/bin")
    for program, config in (("balance", BALANCE_CONFIG), ("shop", SHOP_CONFIG)):
        host.write(f"/etc/understudy/{program}.toml", config + timing_for(host))
        host.run(f"echo UNDERSTUDY_NODE=a >/etc/understudy/{program}.env; systemctl start understudy@{program}")
    host.run("bash -c ': </dev/tcp/127.0.0.1/53'")
    hold = """shop call --config /etc/understudy/shop.toml ticket a1 Hold '{"customer":"ann"}'"""
    wait("the starter executes a request", lambda: host.succeeds(hold))


def check_removal(host, cluster, package):
    step("removing, reinstalling and purging the package")
    cluster.call(host, "SET", "greeting", "hello")
    host.run("apt-get remove -y understudy")
    expect(not host.run("find /proc -maxdepth 1 -user understudy 2>/dev/null || true"), "a node runs after the removal")
    host.run(f"dpkg --install {package.name}; systemctl start understudy@kv")
    expect(cluster.call(host, "EXISTS", "greeting") == "1", "a write is missing after a reinstallation")

    host.run(f"rm -rf {DROP_INS}")  # The purge keeps an administrator's files.
    output = host.run("apt-get purge -y understudy")
    expect("keeping the data" in output and host.succeeds("test -e /var/lib/understudy/kv/data/MANIFEST"),
           f"the purge must keep the data, and say so:\n{output}")
    left = host.run("find /usr /etc/systemd -name '*understudy*' -o -regex '.*/bin/\\(kv\\|guard\\|balance\\)'")
    expect(not left and not host.succeeds("test -e /etc/understudy/kv.toml"), f"the purge has left kv.toml or other files:\n{left}")
