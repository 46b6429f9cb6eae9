#!/usr/bin/env python3
"""Checks the packages, the systemd unit, the Dockerfile and the Helm chart. docs/operate/deploy.md says what that covers.

The check runs in its own mount and process namespaces, so no mount and no process outlives the check.
"""

import argparse
import os
import shutil
import sys
from pathlib import Path

sys.dont_write_bytecode = True

from chart import KUBE_CLUSTER, check_chart, create_certificate
from machines import check_machines
from nginx import check_nginx
from packages import Packages
from support import Failure, Network, attempt, step

PARTS = ("machines", "nginx", "chart")
# The Debian package of each program.
DEBIAN_TOOLS = {"buildah": "buildah", "bwrap": "bubblewrap", "curl": "curl", "debootstrap": "debootstrap", "file": "file",
                "ip": "iproute2", "openssl": "openssl", "systemd-nspawn": "systemd-container"}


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
    shop = packages.build_starter() if "machines" in parts else None
    system = packages.install_programs() if parts & {"machines", "nginx"} else None
    web_system = packages.add_nginx(system) if "nginx" in parts else None
    if "chart" in parts:
        check_chart(packages.build_images(create_certificate(work)), work, options.context, options.load_image)

    network = Network()
    if "machines" in parts:
        check_machines(system, shop, network)
    if web_system:
        check_nginx(web_system, network)
    step("all checks have passed")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build directory that has kv and orders")
    parser.add_argument("packages", type=Path, help="the directory into which `make package` has written")
    parser.add_argument("--only", choices=PARTS, help="skip the other parts")
    parser.add_argument("--context", help="check the chart in this context of kubectl, instead of starting a cluster")
    parser.add_argument("--load-image", metavar="COMMAND", help="with --context: loads the image archive that follows into that cluster")
    options = parser.parse_args()
    if bool(options.context) != bool(options.load_image):
        parser.error("--context and --load-image need each other")
    build = options.build.resolve()
    parts = {options.only} if options.only else set(PARTS)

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
        # The shell is process 1, which reaps the orphans.
        os.environ["UNDERSTUDY_CHECK_ISOLATED"] = "1"
        os.execvp("unshare", ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
                              "sh", "-c", '"$@"; exit $?', "sh", sys.executable, *sys.argv])
    try:
        check(build, parts, options)
    except Failure as failure:
        sys.exit(f"FAILED: {failure}\nThe systems and the logs are in {build}/check-deploy/work.")


if __name__ == "__main__":
    main()
