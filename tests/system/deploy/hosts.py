"""Machines with Debian and systemd that the check reaches by SSH: the caller's own, or QEMU guests that the check starts."""

import contextlib
import shlex
import shutil
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support import attempt, expect, run, start, wait_until

# Under emulation, and on a busy machine, a boot takes minutes. The limit only catches hangs.
PATIENCE_SECONDS = 900
# An emulated machine can stall for seconds, so it gets twice the timeouts of the profile wan.
EMULATED_TIMING = """
[timing]
heartbeat_ms = 500
heartbeat_timeout_ms = 6000
leader_heartbeat_ms = 500
election_timeout_min_ms = 3000
request_timeout_ms = 30000
"""
# All commands share one connection, because a handshake is slow under emulation. The keep-alive messages end that
# connection after a power cut.
SSH_OPTIONS = ("User=root", "AddressFamily=inet", "BatchMode=yes", "LogLevel=ERROR", "ConnectTimeout=30", "ServerAliveInterval=3", "ServerAliveCountMax=10",
               "ControlMaster=auto", "ControlPersist=yes")

# Does the work of udev and of a network manager, which the guests lack.
GUEST_UNIT = """[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=mount --mkdir /dev/vdb /var/lib/understudy
ExecStart=ip address add {address}/16 dev eth0
ExecStart=ip link set eth0 up
"""
KERNEL_OPTIONS = " ".join((
    "root=/dev/vda rootfstype=ext4 rw console=ttyS0 quiet systemd.getty_auto=no systemd.wants=guest.service",
    # On a busy machine, an emulated kernel measures the TSC's frequency wrongly. One clock ran three times too fast.
    "tsc=unstable no_timer_check",
    # With random addresses, QEMU would translate the same library again for each process.
    "norandmaps nokaslr",
    # These options skip work that is slow under emulation.
    "acpi=noirq mitigations=off noreplace-smp cryptomgr.notests init_on_alloc=0 lsm=capability audit=0",
    "initcall_blacklist=tracer_init_tracefs,trace_eval_init,init_kprobe_trace",
    "systemd.mask=getty.target systemd.mask=timers.target systemd.mask=e2scrub_reap.service systemd.mask=systemd-logind.service"))


def accelerator_options():
    """Returns QEMU's options for the accelerators, of which it takes the first that it can open.

    KVM counts only with hardware virtualization. Some cloud machines offer /dev/kvm without it, through the module kvm_pvm.
    QEMU accepts that device, but Debian's kernel then hangs while it boots.
    """
    has_hardware_support = {"vmx", "svm"} & set(Path("/proc/cpuinfo").read_text().split())
    return ("-accel", "kvm", "-accel", "tcg") if has_hardware_support else ("-accel", "tcg")


def wait(what, condition):
    return wait_until(what, condition, PATIENCE_SECONDS, interval=1)


def in_parallel(function, hosts):
    """Calls `function` for all hosts at the same time, and returns the results."""
    with ThreadPoolExecutor() as threads:
        return list(threads.map(function, hosts))


class Host:
    """A machine that runs the node `name`, and that accepts root's login at `destination`."""

    def __init__(self, name, destination, ssh_options=()):
        self.name = name
        self._destination = destination
        self._sockets = tempfile.TemporaryDirectory()  # The work directory's path may be too long for a socket.
        self._options = [f"-o{option}" for option in (*SSH_OPTIONS, *ssh_options, f"ControlPath={self._sockets.name}/ssh")]
        self._boot_id = None

    def run(self, script, **options):
        code, output = self.attempt(script, **options)
        expect(code == 0, f"exit code {code} on {self._destination}:\n{script}\n{output[-6000:]}")
        return output.strip()

    def attempt(self, script, **options):
        command = f"node={self.name} sh -ec {shlex.quote(script)}"
        return attempt("ssh", *self._options, self._destination, command, timeout=PATIENCE_SECONDS, **options)

    def succeeds(self, script):
        return self.attempt(script)[0] == 0

    def write(self, path, text):
        self.run(f"cat >{path}", input=text)

    def copy(self, *paths, to=""):
        """Copies files and directories to the machine, by default into root's home directory."""
        run("scp", "-r", *self._options, *paths, f"{self._destination}:{to}")

    def install(self, package):
        self.copy(package)
        self.run(f"apt-get update; DEBIAN_FRONTEND=noninteractive apt-get install -y ./{package.name}")

    def unit(self, key, program="kv"):
        """Returns a property of the unit understudy@PROGRAM."""
        return self.run(f"systemctl show --value --property {key} understudy@{program}")

    def connect(self):
        """Waits for the machine, and learns its place in the network."""
        self.wait_for_boot()
        self.address = self.run("echo $SSH_CONNECTION").split()[2]
        self.interface = self.run(f"ip -oneline address show to {self.address}").split()[1]
        self.hypervisor = self.attempt("systemd-detect-virt --vm")[1].strip()
        self.is_emulated = self.hypervisor == "qemu"  # With KVM, the name is "kvm".

    def wait_for_boot(self):
        """Waits until the machine has completed a boot that this object has not seen yet."""
        def new_boot_id():
            code, output = self.attempt("systemctl is-system-running --wait | grep -qE 'running|degraded'; cat /proc/sys/kernel/random/boot_id")
            return code == 0 and output != self._boot_id and output
        self._boot_id = wait(f"{self._destination} has booted", new_boot_id)

    def reboot(self):
        self.attempt("systemctl reboot")  # The connection may end before the command does.
        self.wait_for_boot()

    def cut_power(self):
        """Resets the machine without syncing its disks, which is the closest that SSH comes to a power cut."""
        self.attempt("echo b >/proc/sysrq-trigger")

    def power_on(self):
        self.wait_for_boot()  # After a reset, the machine starts by itself.


class Guest(Host):
    """A virtual machine with a copy of `system` on one disk, and with /var/lib/understudy on another."""

    def __init__(self, name, number, system, file_system, network):
        address = f"10.0.0.{number}"
        key = system.with_suffix(".key")
        super().__init__(name, address, (f"IdentityFile={key}", "IdentitiesOnly=yes", "StrictHostKeyChecking=no",
                                         "UserKnownHostsFile=/dev/null", "ProxyCommand=none"))
        self._system = system
        self._files = system.with_name(f"{system.name}-{name}")
        self._mac_address = f"02:00:00:00:01:{number:02x}"
        self.tap = self._files.name
        self._qemu = None
        network.add_tap(self.tap)

        (system / "etc/hostname").write_text(name + "\n")
        (system / "etc/systemd/system/guest.service").write_text(GUEST_UNIT.format(address=address))
        run("truncate", "--size=2G", f"{self._files}.root", f"{self._files}.data")
        run("mkfs.ext4", "-E", "lazy_itable_init=0", "-d", system, f"{self._files}.root")
        run(f"mkfs.{file_system}", f"{self._files}.data")

    def start(self):
        self._qemu = start(
            f"{self._files}.log", "qemu-system-x86_64", *accelerator_options(),
            "-cpu", "qemu64,+rdrand,+ssse3,+sse4.1,+sse4.2", "-m", "1G", "-nodefaults", "-display", "none", "-serial", "stdio",
            "-kernel", self._system / "vmlinuz", "-initrd", self._system / "boot/initramfs", "-append", KERNEL_OPTIONS,
            "-drive", f"file={self._files}.root,format=raw,if=virtio", "-drive", f"file={self._files}.data,format=raw,if=virtio",
            "-netdev", f"tap,id=net,ifname={self.tap},script=no,downscript=no",
            "-device", f"virtio-net-pci,netdev=net,romfile=,mac={self._mac_address}",
            start_new_session=True)  # Linux shares the CPU among sessions, so a guest that boots does not starve the others.

    def attempt(self, script, **options):
        expect(self._qemu.poll() is None, f"QEMU has ended: see {self._files}.log")
        return super().attempt(script, **options)

    def cut_power(self):
        """Kills QEMU, so that the guest's page cache is lost. Blocks that have reached the virtual disk survive."""
        self._qemu.kill()
        self._qemu.wait()

    def shut_down(self):
        self.attempt("systemctl poweroff")
        self._qemu.wait(PATIENCE_SECONDS)

    def power_on(self):
        self.start()
        self.wait_for_boot()


@contextlib.contextmanager
def guests(file_systems, system, network):
    """Yields one running guest for each file system. They are a at 10.0.0.1, b at 10.0.0.2, and so on."""
    key = system.with_suffix(".key")
    run("ssh-keygen", "-t", "ed25519", "-N", "", "-f", key)
    (system / "root/.ssh").mkdir(exist_ok=True)
    shutil.copy(f"{key}.pub", system / "root/.ssh/authorized_keys")
    (system / "etc/apt/sources.list").write_text("")  # No mirror is within reach.

    machines = [Guest("abc"[index], index + 1, system, each, network) for index, each in enumerate(file_systems)]
    with contextlib.ExitStack() as cleanup:
        for machine in machines:
            machine.start()
            cleanup.callback(machine.cut_power)
        in_parallel(Host.connect, machines)
        yield machines
