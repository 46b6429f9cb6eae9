"""Commands, waiting, the network and the manual's code blocks, for all parts of check.py."""

import ctypes
import re
import subprocess
import time
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[3]
KUBERNETES_GUIDE = "docs/operate/kubernetes.md"
REFERENCE = "docs/reference/deployment.md"
CLONE_NEWNET = 0x40000000


class Failure(Exception):
    """A check has failed. The text says what was expected."""


def step(text):
    print(time.strftime("%H:%M:%S"), text, flush=True)


def expect(condition, text):
    if not condition:
        raise Failure(text)


def attempt(*command, timeout=900, **options):
    """Runs a command, and returns the exit code and the combined stdout and stderr."""
    if "input" not in options:
        options["stdin"] = subprocess.DEVNULL
    try:
        done = subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=timeout, **options)
    except subprocess.TimeoutExpired as error:
        raise Failure(f"{error}\n{(error.output or b'').decode()}") from None
    return done.returncode, done.stdout


def run(*command, **options):
    """Runs a command and returns the output. Raises Failure unless the exit code is 0."""
    code, output = attempt(*command, **options)
    expect(code == 0, f"{' '.join(map(str, command))}: exit code {code}\n{output[-6000:]}")
    return output


def start(log, *command, **options):
    """Starts a command in the background, and appends the output to the file `log`."""
    with open(log, "a") as output:
        return subprocess.Popen([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=output,
                                stderr=subprocess.STDOUT, **options)


def wait_until(what, condition, seconds=180, interval=0.3):
    """Polls until `condition` returns a true value, and returns that value."""
    deadline = time.monotonic() + seconds
    while not (value := condition()):
        expect(time.monotonic() < deadline, f"timed out after {seconds} s while waiting until {what}")
        time.sleep(interval)
    return value


def manual(name, page):
    """Returns the code block or the table of `page` that follows the comment `<!-- check: NAME -->`."""
    block = re.search(rf"<!-- check: {re.escape(name)} -->\n(?:```\w*\n(.*?)```|(\|.*?\n)\n)", (SOURCE / page).read_text(), re.DOTALL)
    expect(block, f"{page} has no block '{name}'")
    return block[1] or block[2]


class Network:
    """The subnet 10.0.0.0/16 on a bridge. Creating a Network disconnects this process from the machine's network."""

    ADDRESS = "10.0.255.254"

    def __init__(self):
        expect(ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0, "cannot create a network namespace")
        run("ip", "-batch", "-", input=f"""link set lo up
            link add bridge0 address 02:00:00:00:00:01 up type bridge
            address add {self.ADDRESS}/16 dev bridge0\n""")

    def add_tap(self, name):
        """Plugs a TAP device for a guest into the bridge. The device lasts as long as the network."""
        run("ip", "tuntap", "add", name, "mode", "tap")
        run("ip", "link", "set", name, "master", "bridge0", "up")
