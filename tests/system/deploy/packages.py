"""Installs the Debian packages into minimal systems, and builds the container images. Needs the machine's network."""

import json
import os
import shutil

from support import KUBERNETES_GUIDE, REFERENCE, SOURCE, expect, manual, run, step

APT_INSTALL = "apt-get update && apt-get install -y --no-install-recommends"


class Packages:
    def __init__(self, build, directory, work):
        self.directory = directory
        self.orders = build / "bin/orders"
        self.work = work
        self.base = work.parent / "debian"  # Kept for the next run.

    def bootstrap(self):
        if self.base.exists():
            return
        step("creating a minimal Debian 12 system")
        partial = self.work / "debootstrap"
        mirror = os.environ.get("DEBIAN_MIRROR", "http://deb.debian.org/debian")
        run("debootstrap", "--variant=minbase", "bookworm", partial, mirror)
        run("chroot", partial, "apt-get", "clean")
        partial.rename(self.base)

    def _new_system(self, name):
        root = self.work / name
        run("cp", "-a", "--reflink=auto", self.base, root)
        shutil.copytree(self.directory, root / "packages")
        return root

    def _run_in(self, root, script):
        return run("bwrap", "--bind", root, "/", "--dev", "/dev", "--proc", "/proc", "--unshare-pid",
                   "--ro-bind", "/etc/resolv.conf", "/etc/resolv.conf", "--chdir", "/", "--cap-add", "ALL",
                   "env", "-i", "PATH=/usr/sbin:/usr/bin", "DEBIAN_FRONTEND=noninteractive", "sh", "-ec", script)

    def build_starter(self):
        """Builds apps/samples/starter against the development package, and returns the path of the program."""
        step("building the starter project against libunderstudy-dev")
        root = self._new_system("development")
        shutil.copytree(SOURCE / "apps/samples/starter", root / "starter", ignore=shutil.ignore_patterns("build", "data"))
        self._run_in(root, f"{APT_INSTALL} /packages/libunderstudy-dev_*.deb cmake g++ libgtest-dev make ninja-build")
        self._run_in(root, "lab --help; UNDERSTUDY_SEEDS=3 make -C /starter BUILD_TYPE=None shop test")
        program = self.work / "shop/shop"
        program.parent.mkdir()
        shutil.copy(root / "starter/build/shop", program)
        self._run_in(root, "apt-get purge -y libunderstudy-dev")
        left = run("find", root / "usr", "-name", "*understudy*", "-o", "-name", "libus_*")
        expect(not left, f"the purge of libunderstudy-dev has left files:\n{left}")
        shutil.rmtree(root)
        return program

    def build_guest_system(self):
        """Returns the root of a system that can boot, and that has the dependencies of the package understudy.

        The guests cannot reach a mirror, but they install the package itself, as a real machine would.
        """
        step("installing the package understudy, and a kernel")
        root = self._new_system("machine")
        # The programs must run before systemd's dependencies can hide a missing dependency.
        self._run_in(root, f"{APT_INSTALL} /packages/understudy_*.deb; kv --version; guard --version; balance --version")
        for program in ("kv", "guard", "balance"):
            expect(", stripped" in run("file", root / "usr/bin" / program), f"{program} is not stripped")
        self._run_in(root, "dpkg --purge understudy; userdel understudy; rm -r /packages")
        # The guests have no udev, which is slow under emulation, so the initramfs loads their drivers.
        self._run_in(root, f"""{APT_INSTALL} systemd-sysv dbus iproute2 openssh-server tiny-initramfs-core linux-base kmod
            {APT_INSTALL} linux-image-cloud-amd64 tiny-initramfs
            mktirfs -o /boot/initramfs -m no -M no --include-modules=virtio_pci,virtio_blk,virtio_net,ext4 $(ls /lib/modules)
            apt-get clean; rm -r /var/lib/apt/lists/*""")
        return root

    def add_nginx(self, system):
        """Returns a copy of `system` that also has nginx, and the tools that administrators use in checks."""
        step("installing nginx")
        root = self.work / "web"
        run("cp", "-a", "--reflink=auto", system, root)
        self._run_in(root, f"{APT_INSTALL} nginx-light procps psmisc; apt-get clean")
        return root

    def _buildah(self, *words):
        storage = self.work / "images"
        return run("buildah", "--root", storage, "--runroot", storage / "run", "--storage-driver", "vfs", *words)

    def _build_image(self, name, *arguments):
        """Builds an image, and returns the path of its archive."""
        step(f"building the image {name}")
        archive = self.work / (name.split(":")[0] + ".tar")
        self._buildah("build", "--isolation", "chroot", "--pull-never", "-t", f"localhost/{name}", *arguments)
        self._buildah("push", f"localhost/{name}", f"docker-archive:{archive}:localhost/{name}")
        return archive

    def build_images(self, authority):
        """Builds the images of kv, of orders, which trusts the certificate `authority`, and of their clients. Returns the archives."""
        container = self._buildah("from", "scratch").split()[-1]
        self._buildah("add", container, self.base, "/")
        self._buildah("commit", "--rm", container, "docker.io/library/debian:12-slim")
        base = self._build_image("understudy:0.2.0", "-f", SOURCE / "deploy/Dockerfile", self.directory)
        config = json.loads(self._buildah("inspect", "localhost/understudy:0.2.0"))["OCIv1"]["config"]
        expect(config["User"] == "10001:10001", f"the image runs as '{config['User']}'")

        expect(self.orders.exists(), f"{self.orders} is missing: run make orders")
        context = self.work / "context"
        context.mkdir()
        run("strip", "-o", context / "orders", self.orders)  # The storage driver copies each layer.
        shutil.copy(authority, context / "authority.crt")
        dockerfile = manual("Dockerfile", KUBERNETES_GUIDE).replace("shop", "orders")
        (context / "Dockerfile").write_text(dockerfile + manual("authority", REFERENCE))
        orders = self._build_image("orders:1.0", context)

        (context / "Dockerfile").write_text(f"FROM docker.io/library/debian:12-slim\nRUN {APT_INSTALL} python3 redis-tools\nWORKDIR /clients\n")
        return base, orders, self._build_image("clients:1.0", context)
