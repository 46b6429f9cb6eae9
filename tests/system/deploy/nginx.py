"""Boots two guests, and follows the recipe for nginx in docs/patterns/active-passive.md."""

import re
import time

from hosts import guests, in_parallel
from support import attempt, expect, manual, run, step, wait_until

CONFIG = "/etc/understudy/guard.toml"


def recipe(name):
    return manual(name, "docs/patterns/active-passive.md")


def guard_config(machine):
    """Returns the recipe's file. An emulated machine can stall for seconds, so it gets longer timeouts."""
    config = recipe("guard.toml")
    if not machine.is_emulated:
        return config
    return config.replace("[vip]\n", "[vip]\nheartbeat_ms = 2000\nkernel_lifetime_s = 10\n").replace("_ms = 500", "_ms = 3000")


def serving_machine():
    """Returns the name that a client gets from the virtual address, or an empty string."""
    code, page = attempt("curl", "--silent", "--fail", "--noproxy", "*", "--max-time", "2", "10.0.0.100")
    return page.strip() if code == 0 else ""


def settle(machines):
    """Waits until one machine serves and the other could take over. Returns the two in this order."""
    for address in (each.address for each in machines):
        wait_until(f"guard is ready at {address}", lambda: attempt("curl", "--fail", "--noproxy", "*", f"{address}:8201/readyz")[0] == 0)
    name = wait_until("a machine serves", serving_machine)
    return sorted(machines, key=lambda each: each.name != name)


def check_takeovers(machines):
    def set_cable(machine, state):
        run("ip", "link", "set", machine.tap, state)

    faults = {
        "a handover": (lambda active: active.run(recipe("handover")), lambda _: None),
        "nginx has stopped": (lambda active: active.run("systemctl stop nginx"), lambda former: former.run("systemctl start nginx")),
        # The unit is stopped too, because systemd could restart guard before a loaded standby takes over.
        "guard was killed": (lambda active: active.run("systemctl kill --signal KILL understudy@guard; systemctl stop understudy@guard"),
                             lambda former: former.run("systemctl start understudy@guard")),
        "the cable was pulled": (lambda active: set_cable(active, "down"), lambda former: set_cable(former, "up")),
        "the machine has shut down": (lambda active: active.shut_down(), lambda former: former.power_on()),
    }
    for what, (inject, repair) in faults.items():
        active, standby = settle(machines)
        began = time.monotonic()
        inject(active)
        wait_until(f"{standby.name} serves after {what}", lambda: serving_machine() == standby.name)
        step(f"{standby.name} serves {time.monotonic() - began:.1f} s after {what}")
        repair(active)
        expect(settle(machines)[0] is standby, f"{active.name} has taken the address back after {what}")


def check_sandbox(machines):
    """Runs each command of the page's table in the hook `active`, with and without the drop-in."""
    step("running the usual checks and hooks in the sandbox, and with privileges")
    table = dict(re.findall(r"^\| `(.*)` \| (works|fails) \|$", recipe("sandbox"), re.MULTILINE))
    expect(set(table.values()) == {"works", "fails"}, "the page's table of commands is missing")
    # All programs run as the same user, so only the sandbox keeps a hook out of another program's data.
    table["touch /var/lib/understudy/kv/escaped"] = "fails"
    machine, peer = machines
    machine.run("install -d -o understudy /var/lib/understudy/kv")
    peer.run("systemctl stop understudy@guard")
    script = "".join(f"if {each} >&2; then echo works; else echo fails; fi >>partial\n" for each in table)
    machine.write("/usr/local/bin/hook", f"rm -f partial\n{script}mv partial outcomes\n")
    machine.write(CONFIG, guard_config(machine) + '[hook]\ntimeout_ms = 60000\nactive = ["/bin/sh", "/usr/local/bin/hook"]\n')
    outcomes = "/var/lib/understudy/guard/outcomes"

    def outcomes_after(commands):
        machine.run(f"systemctl stop understudy@guard; rm -f {outcomes}")
        machine.run(commands)
        wait_until("the hook has run", lambda: machine.succeeds(f"test -e {outcomes}"), interval=1)
        return dict(zip(table, machine.run(f"cat {outcomes}").split()))

    found = outcomes_after("systemctl start understudy@guard")
    expect(found == table, f"in the sandbox: {found}")
    found = outcomes_after(re.sub(r"ExecStart=.*\n", "", recipe("privileged")))
    expect("fails" in found.values(), "User=root is enough, unlike the page says")
    found = outcomes_after(recipe("privileged"))
    expect("fails" not in found.values(), f"with the drop-in: {found}")
    wait_until("the privileged guard holds the address", lambda: serving_machine() == machine.name)


def check_nginx(system, package, network):
    step("booting two machines with nginx and guard")
    with guests(("ext4", "ext4"), system, network) as machines:
        in_parallel(lambda machine: machine.install(package), machines)
        for machine in machines:
            machine.write(CONFIG, guard_config(machine))
            machine.run(recipe("each machine"))
        check_takeovers(machines)
        check_sandbox(machines)
