#!/usr/bin/env python3
"""Checks the packages, the systemd unit, the Dockerfile and the Helm chart. docs/operate/deploy.md describes the checks.

The check runs in its own mount and process namespaces, so no mount and no process outlives the check.
"""

import argparse
import os
import shutil
import sys
from pathlib import Path

sys.dont_write_bytecode = True

from chart import check_chart
from image import check_image, create_certificate
from machines import check_machines
from nginx import check_nginx
from packages import Packages
from support import Failure, Network, expect, run, step

PARTS = ("machines", "nginx", "image", "chart")
# The Debian package of each program.
DEBIAN_TOOLS = {"buildah": "buildah", "bwrap": "bubblewrap", "curl": "curl", "debootstrap": "debootstrap", "file": "file",
                "ip": "iproute2", "openssl": "openssl", "redis-cli": "redis-tools", "systemd-nspawn": "systemd-container"}
KUBERNETES_TOOLS = ("etcd", "helm", "kube-apiserver", "kube-controller-manager", "kubectl")
CONDA_PACKAGES = ("etcd", "kubernetes-client", "kubernetes-helm", "kubernetes-server")


def find_kubernetes_tools(prefix):
    """Installs the tools into `prefix`, unless all tools are in PATH."""
    os.environ["PATH"] += f":{prefix}/bin"
    missing = [tool for tool in KUBERNETES_TOOLS if not shutil.which(tool)]
    if missing:
        expect(shutil.which("micromamba"), f"{', '.join(missing)} not found: add these programs to PATH, or install "
               f"micromamba, with which the check installs {', '.join(CONDA_PACKAGES)} from conda-forge")
        step(f"installing {', '.join(CONDA_PACKAGES)} from conda-forge")
        run("micromamba", "create", "--yes", "--prefix", prefix, "--override-channels", "-c", "conda-forge", *CONDA_PACKAGES)


def check(build, directory, parts):
    work = build / "check-deploy/work"
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir(parents=True)
    os.umask(0o022)
    os.environ["PATH"] = f"{build}/bin:{os.environ['PATH']}"
    if "chart" in parts:
        find_kubernetes_tools(work.parent / "tools")

    packages = Packages(build, directory, work)
    packages.bootstrap()
    shop = packages.build_starter() if parts & {"machines", "chart"} else None
    system = packages.install_programs() if parts & {"machines", "nginx"} else None
    web_system = packages.add_nginx(system) if "nginx" in parts else None
    base_image = packages.build_base_image() if parts & {"image", "chart"} else None
    orders_image = packages.build_orders_image(create_certificate(work)) if "image" in parts else None
    shop_image = packages.build_shop_image(shop) if "chart" in parts else None

    network = Network()
    if "machines" in parts:
        check_machines(system, shop, network)
    if web_system:
        check_nginx(web_system, network)
    if orders_image:
        check_image(orders_image, work)
    if shop_image:
        check_chart({"localhost/understudy:0.1.0": base_image, "localhost/shop:1.0": shop_image}, network, work / "kubernetes")
    step("all checks have passed")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a build directory that has kv and orders")
    parser.add_argument("packages", type=Path, help="the directory into which `make package` has written")
    parser.add_argument("--only", choices=PARTS, help="skip the other parts")
    options = parser.parse_args()
    build = options.build.resolve()

    missing = [package for tool, package in DEBIAN_TOOLS.items() if not shutil.which(tool)]
    if os.geteuid() != 0:
        sys.exit("the check creates namespaces and Debian systems: run the check as root")
    if missing:
        sys.exit(f"programs are missing: run apt-get install {' '.join(missing)}")
    if not list(options.packages.glob("*.deb")):
        sys.exit(f"{options.packages} has no packages: run make package")
    if os.getppid() != 1 or "UNDERSTUDY_CHECK_ISOLATED" not in os.environ:
        # The shell is process 1, which reaps the orphans.
        os.environ["UNDERSTUDY_CHECK_ISOLATED"] = "1"
        os.execvp("unshare", ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
                              "sh", "-c", '"$@"; exit $?', "sh", sys.executable, *sys.argv])
    try:
        check(build, options.packages.resolve(), {options.only} if options.only else set(PARTS))
    except Failure as failure:
        sys.exit(f"FAILED: {failure}\nThe systems and the logs are in {build}/check-deploy/work.")


if __name__ == "__main__":
    main()
