#!/usr/bin/env python3
"""Checks the packages, the systemd unit, the Dockerfile and the Helm chart. docs/operate/deploy.md says what that covers.

The check runs in its own mount and process namespaces, so no mount and no process outlives the check.
The parts `machines` and `nginx` start QEMU guests, with KVM if this machine has it.
"""

import argparse
import ipaddress
import os
import shutil
import sys
from pathlib import Path

sys.dont_write_bytecode = True

from chart import KUBE_CLUSTER, check_chart, create_certificate
from hosts import Host, guests, in_parallel
from machines import check_machines
from nginx import check_nginx
from packages import Packages
from support import Failure, Network, attempt, step

PARTS = ("machines", "nginx", "chart")
# The Debian package of each program.
DEBIAN_TOOLS = {"buildah": "buildah", "bwrap": "bubblewrap", "curl": "curl", "debootstrap": "debootstrap", "file": "file",
                "ip": "iproute2", "mkfs.ext4": "e2fsprogs", "mkfs.xfs": "xfsprogs", "openssl": "openssl",
                "qemu-system-x86_64": "qemu-system-x86", "ssh": "openssh-client"}
HOSTS_WARNING = """WARNING: this check REBOOTS {hosts}, and resets them without syncing their disks, which can destroy any data on them.
It also changes their clocks, and leaves packages, keys and a running cluster behind. Use only machines that you will throw away.
Type yes to continue: """


def check_kubernetes_tools(context):
    """Exits unless PATH has the programs for the cluster `context`, or without one, for kube-cluster.sh."""
    if context:
        if not shutil.which("kubectl") or not shutil.which("helm"):
            sys.exit("add kubectl from kubernetes.io and helm from helm.sh to PATH")
    elif (result := attempt(KUBE_CLUSTER, "check"))[0] != 0:
        sys.exit(f"cannot start Kubernetes:\n{result[1]}To use a throwaway cluster of your own instead, such as that of kind, run\n"
                 "  make check-deploy OPTIONS=\"--context kind-kind --load-image 'kind load image-archive'\"")


def check(build, parts, options):
    work = build / "check-deploy/work"
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir(parents=True)
    os.umask(0o022)
    os.environ["PATH"] = f"{build}/bin:{os.environ['PATH']}"

    packages = Packages(build, options.packages.resolve(), work)
    packages.bootstrap()
    package = next(packages.directory.glob("understudy_*.deb"))
    shop = packages.build_starter() if "machines" in parts else None
    if options.hosts:
        hosts = [Host(name, destination) for name, destination in zip("abc", options.hosts)]
        for host in hosts:
            host.run("true")  # Reports a refused login now, whereas connect() would wait for a boot.
        in_parallel(Host.connect, hosts)
        check_machines(hosts, options.virtual_address, package, shop, work)
        return

    system = packages.build_guest_system() if parts & {"machines", "nginx"} else None
    web_system = packages.add_nginx(system) if "nginx" in parts else None
    if "chart" in parts:
        check_chart(packages.build_images(create_certificate(work)), work, options.context, options.load_image)

    network = Network()
    if "machines" in parts:
        step("booting three machines")
        with guests(("ext4", "ext4", "xfs"), system, network) as hosts:
            check_machines(hosts, ipaddress.IPv4Interface("10.0.0.100/16"), package, shop, work)
    if "nginx" in parts:
        check_nginx(web_system, package, network)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build directory that has kv and orders")
    parser.add_argument("packages", type=Path, help="the directory into which `make package` has written")
    parser.add_argument("--only", choices=PARTS, help="skip the other parts")
    parser.add_argument("--context", help="check the chart in this context of kubectl, instead of starting a cluster")
    parser.add_argument("--load-image", metavar="COMMAND", help="with --context: loads the image archive that follows into that cluster")
    parser.add_argument("--hosts", nargs=3, metavar="HOST",
                        help="run only the part `machines`, on these throwaway machines with Debian 12 instead of guests. "
                             "The check REBOOTS them. `ssh root@HOST` must need no password, and the machines must be "
                             "reachable from here and from each other at their own IPv4 addresses")
    parser.add_argument("--virtual-address", metavar="ADDRESS/PREFIX", type=ipaddress.IPv4Interface,
                        help="with --hosts: a free address in their subnet. Leave it out in a cloud, where ARP moves no address")
    options = parser.parse_args()
    if options.hosts and options.only not in (None, "machines"):
        parser.error("--hosts runs only the part machines")
    if options.virtual_address and not options.hosts:
        parser.error("--virtual-address needs --hosts")
    if bool(options.context) != bool(options.load_image):
        parser.error("--context and --load-image need each other")
    build = options.build.resolve()
    only = "machines" if options.hosts else options.only
    parts = {only} if only else set(PARTS)

    missing = [package for tool, package in DEBIAN_TOOLS.items() if not shutil.which(tool)]
    if os.geteuid() != 0:
        sys.exit("the check creates namespaces and Debian systems: run the check as root")
    if missing:
        sys.exit(f"programs are missing: run apt-get install {' '.join(missing)}")
    if "chart" in parts:
        check_kubernetes_tools(options.context)
    if not list(options.packages.glob("*.deb")):
        sys.exit(f"{options.packages} has no packages: run make package")
    if os.getppid() != 1 or "UNDERSTUDY_CHECK_ISOLATED" not in os.environ:
        if options.hosts:
            print(HOSTS_WARNING.format(hosts=", ".join(options.hosts)), end="", flush=True)
            if sys.stdin.readline().strip() != "yes":
                sys.exit("the machines were not touched")
        # The shell is process 1, which reaps the orphans.
        os.environ["UNDERSTUDY_CHECK_ISOLATED"] = "1"
        os.execvp("unshare", ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
                              "sh", "-c", '"$@"; exit $?', "sh", sys.executable, *sys.argv])
    try:
        check(build, parts, options)
        step("all checks have passed")
    except Failure as failure:
        sys.exit(f"FAILED: {failure}\nThe systems and the logs are in {build}/check-deploy/work.")


if __name__ == "__main__":
    main()
