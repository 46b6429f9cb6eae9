"""Installs the Helm chart into a real control plane, and follows the section "Kubernetes" of docs/operate/deploy.md."""

import collections
import http.client
import json
import random
import shlex
import socket
import ssl
import threading

from control_plane import ControlPlane
from kubelet import Kubelet
from support import SOURCE, attempt, expect, manual, run, step, wait_until

CHART = "deploy/helm/understudy"
PODS = ("kv-0", "kv-1", "kv-2")


class Client:
    """Sends each command over a new HTTPS connection to a ready endpoint of the Service kv, as kube-proxy would."""

    def __init__(self, kubelet, workstation):
        self._kubelet = kubelet
        self._tls = ssl.create_default_context(cafile=workstation / "certs/ca.crt")
        self._headers = {"Authorization": "Bearer " + (workstation / "ann.secret").read_text().strip()}

    def send(self, *arguments):
        """Returns the outcome ("ok", "rejected", "unreachable" or "unknown") and the reply or the error."""
        connection = http.client.HTTPConnection("kv.shop.svc", 8101)
        try:
            address = random.choice(self._kubelet.endpoints["kv"])
            connection.sock = self._tls.wrap_socket(socket.create_connection((address, 8101), 30), server_hostname="kv.shop.svc")
        except (KeyError, OSError) as error:
            return "unreachable", repr(error)
        try:
            connection.request("POST", "/api/v1/services/kv/Command", json.dumps({"arguments": arguments}), self._headers)
            response = connection.getresponse()
            return {200: "ok", 503: "rejected"}.get(response.status, "unknown"), response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return "unknown", repr(error)
        finally:
            connection.close()

    def read(self, key):
        _, reply = wait_until(f"{key} can be read", lambda: (result := self.send("GET", key))[0] == "ok" and result)
        return json.loads(reply).get("bulk")


class Release:
    """The release kv of the manual. Each method checks one section, and relies on the methods before it."""

    def __init__(self, api, kubelet, workstation):
        self._api, self._kubelet, self._workstation = api, kubelet, workstation

    def _shell(self, script):
        return run("sh", "-ec", script, cwd=self._workstation, timeout=300)

    def _expect_error(self, script, text):
        code, output = attempt("sh", "-ec", script, cwd=self._workstation)
        expect(code != 0 and text in output, f"{script}: expected an error with '{text}', but got:\n{output}")

    def _wait_for_ready_pods(self, count):
        wait_until(f"{count} pods are ready", lambda: len(self._kubelet.endpoints.get("kv", [])) == count)

    def check_values(self):
        step("checking the chart's values")
        self._shell(f"helm lint --strict {CHART} --set users.secretName=users,users.operatorSecretName=operator")
        self._expect_error(f"helm template kv {CHART}", "users.secretName")
        self._expect_error(f"helm template kv {CHART} --set cluster.anonymous=read --set replica=5", "replica")
        self._expect_error(f"helm template kv.1 {CHART} --set cluster.anonymous=read", "release name")
        self._expect_error(f"helm template kv {CHART} --set cluster.anonymous=read --set replicas=1", "founders")
        self._expect_error(f"helm template kv {CHART} --set cluster.anonymous=read", "nobody could create the cluster")
        for options, has_job in (("", True), ("--is-upgrade", False), ("--set init.enabled=false", False)):
            expect(("kind: Job" in self._shell(f"helm template kv {CHART} --set tls.enabled=false {options}")) == has_job,
                   f"with the options '{options}', the chart must {'' if has_job else 'not '}run init")

    def check_installation(self):
        step("installing the release kv, with TLS and users")
        self._shell(manual("install"))
        self._shell(manual("certificates"))
        self._wait_for_ready_pods(3)
        self._shell("kubectl -n shop wait --for=condition=complete --timeout=180s job/kv-init")
        self._client = Client(self._kubelet, self._workstation)
        run("unshare", "--mount", "sh", "-ec", f"mount --bind '{self._kubelet.hosts}' /etc/hosts\n{manual('client')}",
            cwd=self._workstation)
        status = self._exec(manual("exec"))
        expect(all(pod in status for pod in PODS) and "leader" in status, f"wrong status:\n{status}")

        step("renewing the certificates")
        self._shell(manual("certificates"))
        wait_until("all nodes have loaded the certificates",
                   lambda: all("has loaded new certificate" in self._kubelet.pod(pod).log.read_text() for pod in PODS))

    def _expect_lossless(self, key, change):
        """Calls `change` while clients increment `key`. Returns the lowest number of ready pods."""
        results, ready_counts, stop = [], set(), threading.Event()

        def write():
            while not stop.wait(0.02):
                results.append(self._client.send("INCR", key))
                ready_counts.add(len(self._kubelet.endpoints.get("kv", [])))

        writers = [threading.Thread(target=write, daemon=True) for _ in range(4)]
        for writer in writers:
            writer.start()
        change()
        stop.set()
        for writer in writers:
            writer.join()

        outcomes = collections.Counter(outcome for outcome, _ in results)
        print(f"  outcomes: {dict(outcomes)}")
        errors = {result for result in results if result[0] != "ok"}
        expect(outcomes["ok"] and not outcomes["unknown"] and not outcomes["unreachable"], f"requests have failed: {errors}")
        expect(self._client.read(key) == str(outcomes["ok"]), "the counter differs from the acknowledged writes")
        return min(ready_counts)

    def _change(self, script, ready_pods):
        self._shell(script)
        self._wait_for_ready_pods(ready_pods)

    def _exec(self, line):
        """Runs a line `kubectl exec -i kv-0 -- COMMAND <FILE` of the manual, and returns the output."""
        command, secret = line.split(" -- ")[1].split(" <")
        return self._kubelet.pod("kv-0").execute(shlex.split(command), (self._workstation / secret.strip()).read_text())

    def check_rolling_restart(self):
        step("upgrading the release under load")
        old_pods = [self._kubelet.pod(pod) for pod in PODS]
        ready_min = self._expect_lossless("counter", lambda: self._change(manual("upgrade"), 3))
        expect("shop.example.com" in self._exec(manual("exec").replace("kv status", "kv settings show")), "the hook has not applied the settings")
        expect(ready_min == 2, f"the number of ready pods fell to {ready_min}")
        for pod in old_pods:
            expect(pod.exit_codes == [0], f"{pod.name} must stop once and cleanly, but has the exit codes {pod.exit_codes}")

    def _remove_last_node(self):
        self._exec(manual("remove"))
        self._wait_for_ready_pods(3)
        self._shell(manual("scale down").splitlines()[0])
        wait_until("kv-3 is gone", lambda: not self._api.get("/api/v1/namespaces/shop/pods/kv-3"))

    def check_scaling(self):
        step("adding a node under load")
        founders = [self._kubelet.pod(pod) for pod in PODS]
        self._expect_lossless("growth", lambda: self._change(manual("scale up"), 4))
        expect("kv-3" in self._exec(manual("exec")), "kv-3 is missing in the status")
        self._expect_error(manual("scale down"), "nodes remove kv-3")

        step("restarting the new node, with its volume and with a new volume")
        for objects in ("pod/kv-3", "pvc/data-kv-3 pod/kv-3"):
            old_pod = self._kubelet.pod("kv-3")
            self._shell(f"kubectl -n shop delete {objects}")
            wait_until("kv-3 is replaced", lambda: self._kubelet.pod("kv-3") is not old_pod)
            self._wait_for_ready_pods(4)

        step("removing the node, and adding the node again with the old volume and with a new volume")
        self._remove_last_node()
        self._shell(manual("scale up").splitlines()[0])
        wait_until("kv-3 rejects the old volume", lambda: (pod := self._kubelet.pod("kv-3")).exit_codes
                   and not pod.deleted.is_set() and "was removed from the cluster" in pod.log.read_text())
        self._shell("kubectl -n shop delete pvc/data-kv-3 pod/kv-3")
        wait_until("the old key is refused", lambda: (log := self._kubelet.pod("kv-3").log).exists() and "was revoked" in log.read_text())
        self._change("kubectl -n shop delete secret/kv-3-tls\n" + manual("scale up").split("\n", 1)[1], 4)
        self._remove_last_node()
        self._shell(manual("scale down").splitlines()[1])
        expect("kv-3" not in self._exec(manual("exec")), "kv-3 is still in the status")
        expect(self._client.read("greeting") == "hello", "a write is missing after the scaling")
        expect(all(not pod.exit_codes and not pod.deleted.is_set() for pod in founders), "the scaling has restarted a founder")

    def check_disruptions(self):
        step("evicting two pods, and replacing a volume")

        def evict(pod):
            return self._api.request("POST", f"/api/v1/namespaces/shop/pods/{pod}/eviction",
                                     {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}})[0]

        wait_until("kv-0 may be evicted", lambda: evict("kv-0") == 201)
        expect(evict("kv-1") == 429, "the disruption budget allows the eviction of a second pod")
        self._wait_for_ready_pods(2)
        self._wait_for_ready_pods(3)
        self._shell("kubectl -n shop delete pvc/data-kv-1 pod/kv-1")
        self._wait_for_ready_pods(3)

    def check_wrong_upgrades(self):
        step("upgrading with another number of founders, and with an invalid configuration")
        upgrade = f"helm upgrade kv {CHART} -n shop --reuse-values"
        self._expect_error(f"{upgrade} --set replicas=5,founders=5", "founders cannot change")
        self._expect_error(f"{upgrade} --set cluster.profile=lam", "kv-settings")
        expect("cluster.profile" in self._kubelet.pod("kv-settings").log.read_text(), "the hook has not named the key")
        expect(self._client.read("greeting") == "hello" and len(self._kubelet.endpoints["kv"]) == 3, "a pod has stopped")
        self._shell(f"{upgrade} --set cluster.profile=lan")

    def check_reinstallation(self):
        step("uninstalling the release, and installing the release again")
        self._shell("helm uninstall kv -n shop")
        wait_until("the pods are gone", lambda: not self._api.get("/api/v1/pods")["items"])
        self._shell(f"helm install kv {CHART} -n shop --wait --set users.secretName=kv-users,users.operatorSecretName=kv-operator")
        self._wait_for_ready_pods(3)
        expect(self._client.read("greeting") == "hello", "a write is missing after the reinstallation")

    def check_lost_volumes(self):
        step("losing all volumes, and creating a new cluster by hand")
        self._shell("kubectl -n shop wait --for=condition=complete --timeout=180s job/kv-init")
        old_pods = [self._kubelet.pod(pod) for pod in PODS]
        self._shell("kubectl -n shop delete " + " ".join(f"pvc/data-{pod} pod/{pod}" for pod in PODS))
        wait_until("the new pods wait", lambda: all((pod := self._kubelet.pod(name)) not in old_pods and pod.log.exists()
                                                    and "run the command init" in pod.log.read_text() for name in PODS))
        expect(not self._kubelet.endpoints.get("kv"), "a pod without data is ready")
        expect("has been created" in self._exec(manual("exec").replace("kv status", "kv init")), "init has found a cluster")
        self._wait_for_ready_pods(3)

    def check_other_program(self):
        step("installing the starter with the same chart")
        (self._workstation / "shop.yaml").write_text(manual("shop.yaml"))
        self._shell(manual("install shop"))
        address = wait_until("the Service has an endpoint", lambda: self._kubelet.endpoints.get("tickets"))[0]
        run("curl", "-fsS", "--resolve", f"tickets.shop.svc:8101:{address}", "-d", '{"customer":"ann"}',
            "http://tickets.shop.svc:8101/api/v1/services/shop/ticket/a1/Hold")


def check_chart(images, network, work):
    step("starting etcd, kube-apiserver and kube-controller-manager")
    workstation = work / "workstation"
    workstation.mkdir(parents=True)
    (workstation / "deploy").symlink_to(SOURCE / "deploy")
    api = ControlPlane(work)
    release = Release(api, Kubelet(api, network, images, work), workstation)
    release.check_values()
    release.check_installation()
    release.check_rolling_restart()
    release.check_scaling()
    release.check_disruptions()
    release.check_wrong_upgrades()
    release.check_reinstallation()
    release.check_lost_volumes()
    release.check_other_program()
