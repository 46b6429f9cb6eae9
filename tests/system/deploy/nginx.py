"""Boots two machines with systemd, and follows the recipe for nginx in docs/patterns/active-passive.md."""

import re
import time

from machines import booted
from support import attempt, expect, manual, run, step, wait_until

CONFIG = "etc/understudy/guard.toml"


def recipe(name):
    return manual(name, "docs/patterns/active-passive.md")


def serving_machine():
    """Returns the name that a client gets from the virtual address, or an empty string."""
    code, page = attempt("curl", "--silent", "--fail", "--noproxy", "*", "--max-time", "0.5", "10.0.0.100")
    return page.strip() if code == 0 else ""


def settle(machines):
    """Waits until one machine serves and the other could take over. Returns the two in this order."""
    for address in (each.address for each in machines):
        wait_until(f"guard is ready at {address}", lambda: attempt("curl", "--fail", "--noproxy", "*", f"{address}:8201/readyz")[0] == 0)
    name = wait_until("a machine serves", serving_machine)
    return sorted(machines, key=lambda each: each.name != name)


def check_takeovers(machines):
    def set_cable(machine, state):
        run("ip", "link", "set", machine.address, state)

    faults = {
        "a handover": (lambda active: active.run(recipe("handover")), lambda _: None),
        "nginx has stopped": (lambda active: active.run("systemctl stop nginx"), lambda former: former.run("systemctl start nginx")),
        # The unit is stopped too, because systemd could restart guard before a loaded standby takes over.
        "guard was killed": (lambda active: active.run("systemctl kill --signal KILL understudy@guard; systemctl stop understudy@guard"),
                             lambda former: former.run("systemctl start understudy@guard")),
        "the cable was pulled": (lambda active: set_cable(active, "down"), lambda former: set_cable(former, "up")),
        "the machine has shut down": (lambda active: active.shut_down(), lambda former: former.boot()),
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
    machine, peer = machines
    peer.run("systemctl stop understudy@guard")
    script = "".join(f"if {each} >&2; then echo works; else echo fails; fi >>partial\n" for each in table)
    (machine.root / "usr/local/bin/hook").write_text(f"rm -f partial\n{script}mv partial outcomes\n")
    (machine.root / CONFIG).write_text(recipe("guard.toml") + '[hook]\ntimeout_ms = 60000\nactive = ["/bin/sh", "/usr/local/bin/hook"]\n')
    outcomes = machine.root / "var/lib/understudy/guard/outcomes"

    def outcomes_after(commands):
        machine.run("systemctl stop understudy@guard")
        outcomes.unlink(missing_ok=True)
        machine.run(commands)
        wait_until("the hook has run", outcomes.exists)
        return dict(zip(table, outcomes.read_text().split()))

    found = outcomes_after("systemctl start understudy@guard")
    expect(found == table, f"in the sandbox: {found}")
    found = outcomes_after(re.sub(r"ExecStart=.*\n", "", recipe("privileged")))
    expect("fails" in found.values(), "User=root is enough, unlike the page says")
    found = outcomes_after(recipe("privileged"))
    expect("fails" not in found.values(), f"with the drop-in: {found}")
    wait_until("the privileged guard holds the address", lambda: serving_machine() == machine.name)


def check_nginx(system, network):
    step("booting two machines with nginx and guard")
    with booted("ab", system, network) as machines:
        for machine in machines:
            (machine.root / CONFIG).write_text(recipe("guard.toml"))
            machine.run(recipe("each machine"))
        check_takeovers(machines)
        check_sandbox(machines)
