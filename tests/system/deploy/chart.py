"""Follows docs/operate/kubernetes.md on a real cluster, with the sample orders and under load."""

import contextlib
import json
import os
import shlex
import shutil
import subprocess
from pathlib import Path

from support import KUBERNETES_GUIDE, SOURCE, attempt, expect, manual, run, step, wait_until

HERE = Path(__file__).resolve().parent
KUBE_CLUSTER = HERE / "kube-cluster.sh"
CHART = "deploy/helm/understudy"
UPGRADE = f"helm upgrade orders {CHART} -n shop --reuse-values"
SMALL = "resources: {requests: {cpu: 10m, memory: 128Mi}}\n"
PARTNERS = "env: [{name: ORDERS_PARTNERS_URL, value: 'https://partners.clients.svc:8443'}]\n"
USUAL_VALUES = """
fullnameOverride: kv
ipv6: true
podLabels: {team: shop}
serviceAccountName: default
priorityClassName: system-cluster-critical
extraVolumes: [{name: extra, secret: {secretName: orders-operator}}]
extraVolumeMounts: [{name: extra, mountPath: /extra}]
users: {secretName: orders-users, operatorSecretName: orders-operator}
"""


def block(name):
    return manual(name, KUBERNETES_GUIDE)


def guide(name):
    """Returns a block of the guide, with the program and the release orders in place of kv."""
    return block(name).replace("kv", "orders")


def create_certificate(work):
    """Creates the key and the self-signed certificate of the server in load.py, and returns the path of the certificate."""
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-days", "1", "-subj", "/CN=partners",
        "-addext", "subjectAltName=DNS:partners.clients.svc", "-keyout", work / "partners.key", "-out", work / "partners.crt")
    return work / "partners.crt"


class Scenario:
    """Each method relies on the methods before it. `prefix` is the command that runs another command with access to the cluster."""

    def __init__(self, prefix, workstation):
        self._prefix, self._workstation = prefix, workstation

    def _attempt(self, script):
        return attempt(*self._prefix, "sh", "-ec", script, cwd=self._workstation, timeout=600)

    def shell(self, script):
        return run(*self._prefix, "sh", "-ec", script, cwd=self._workstation, timeout=600)

    def _expect_error(self, script, text):
        code, output = self._attempt(script)
        expect(code != 0 and text in output, f"{script}: expected an error with '{text}', but got:\n{output}")

    def _command(self, words, namespace="shop"):
        """Returns the script that runs a command of orders in a pod."""
        return guide("exec").strip().replace("orders status", f"orders {words}").replace("-n shop", f"-n {namespace}")

    def _pod(self, name):
        """Returns the pod's uid, and whether the Service sends new connections to the pod."""
        pod = json.loads(self.shell(f"kubectl -n shop get pod/{name} --ignore-not-found -o json") or '{"metadata": {}, "status": {}}')
        is_ready = any(each["type"] == "Ready" and each["status"] == "True" for each in pod["status"].get("conditions", []))
        return pod["metadata"].get("uid"), is_ready and "deletionTimestamp" not in pod["metadata"]

    def _change(self, script):
        """Runs the script, and waits until the rollout has ended and the cluster is healthy."""
        self.shell(f"{script}\nkubectl -n shop rollout status statefulset/orders")
        self._wait_for_finding("ok")

    def _wait_for_finding(self, code):
        wait_until(f"the status has the finding {code}", lambda: f'"code":"{code}"' in self._attempt(self._command("status --json"))[1],
                   interval=2)

    def _await_new_pod(self, name, script):
        """Runs the script, and waits until a new pod with this name is ready."""
        old, _ = self._pod(name)
        self.shell(script)
        wait_until(f"{name} is replaced", lambda: (pod := self._pod(name))[0] != old and pod[1], interval=2)

    def _replace_pod(self, name, script):
        self._await_new_pod(name, script)
        self._wait_for_finding("ok")

    def _expect_setting(self, text, is_set=True):
        settings = self.shell(self._command("settings show"))
        expect((text in settings) == is_set, f"the settings must {'' if is_set else 'not '}have {text}:\n{settings}")

    def check_values(self):
        step("checking the chart's values")
        self.shell(f"helm lint --strict {CHART} --set users.secretName=users,users.operatorSecretName=operator")
        self._expect_error(f"helm template kv {CHART}", "users.secretName")
        self._expect_error(f"helm template kv {CHART} --set cluster.anonymous=read", "nobody could create the cluster")
        template = f"helm template kv {CHART} --set tls.enabled=false"
        self._expect_error(f"{template},replica=5", "replica")
        self._expect_error(f"{template},fullnameOverride=kv.1", "fullnameOverride")
        self._expect_error(f"{template},replicas=1", "founders")
        self._expect_error(f"{template},config=[service", "TOML")
        expect("kind: Job" not in self.shell(f"{template},init.enabled=false,memberCheck.enabled=false"), "a Job cannot be turned off")
        expect("component: init" in self.shell(template), "no Job creates the cluster")
        expect("component: init" not in self.shell(f"{template} --is-upgrade"), "an upgrade could create an empty cluster")
        expect("0.2.0@sha256:0a" in self.shell(f"{template},image.digest=sha256:0a"), "the image has no digest")
        expect("chat-port" in self.shell(f"{template},frontends[0].name=chat_port,frontends[0].port=7000"), "a port has no valid name")

    def install(self):
        step("installing orders, with TLS and users")
        own_image = block("own image").replace("shop", "orders")
        (self._workstation / "values.yaml").write_text(guide("values.yaml") + own_image + SMALL + PARTNERS)
        restricted = "kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted\n"
        install = guide("install").replace("--role operate", "--role operate --group managers")
        self._change(install.replace("helm install", restricted + "helm install") + guide("certificates"))
        self.shell("""kubectl -n shop wait --for=condition=complete --timeout=180s job --all
            kubectl create namespace clients
            until kubectl -n clients get serviceaccount/default; do sleep 1; done
            kubectl -n clients run partners --image localhost/clients:1.0 --port 8443 --expose --grace-period 1 -- sleep infinity
            kubectl -n clients wait --for=condition=ready --timeout=180s pod/partners
            tar -c load.py partners.crt partners.key ann.secret certs/ca.crt | kubectl -n clients exec -i partners -- tar -x""")

    @contextlib.contextmanager
    def load(self):
        command = [*self._prefix, *"kubectl -n clients exec -i partners -- python3 load.py".split()]
        with subprocess.Popen(command, stdin=subprocess.PIPE) as clients:
            yield
        expect(clients.returncode == 0, "requests have failed, or writes are lost: see the lines above")

    def upgrade_and_roll_back(self):
        step("upgrading")
        self._change(guide("upgrade"))
        self._expect_setting("shop.example.com")
        step("rolling back")
        self._change("helm rollback orders -n shop")
        self._expect_setting("shop.example.com", False)

    def overlap_rollouts(self):
        step("rolling back in the middle of a rollout")
        self.shell(f"{UPGRADE} --set podAnnotations.rollout=first")
        wait_until("the rollout stops orders-1", lambda: not self._pod("orders-1")[1], interval=1)
        self._change("helm rollback orders -n shop --no-hooks")
        # After the rollback, orders-1 has the wanted revision, so the rollout can count as complete while that pod still stops.
        wait_until("all pods are ready", lambda: all(self._pod(f"orders-{number}")[1] for number in range(3)), interval=1)

    def refuse_file(self):
        step("upgrading with settings that the cluster refuses")
        others = [self._pod("orders-0"), self._pod("orders-1")]
        self.shell(f"{UPGRADE} --set 'config=[service.orders]\npartitions = 3'")
        self._wait_for_finding("services_not_added")
        self._expect_error("kubectl -n shop rollout status statefulset/orders --timeout=10s", "timed out")
        expect([self._pod("orders-0"), self._pod("orders-1")] == others, "the rollout has continued")
        self._change("helm rollback orders -n shop")

    def mistype_key(self):
        step("upgrading with a mistyped key, and restarting the other two pods")
        self.shell(f"{UPGRADE} --set cluster.profil=wan")
        self._wait_for_finding("services_not_added")
        for name in ("orders-0", "orders-1"):
            count = f"kubectl -n shop get pod/{name} -o 'jsonpath={{..restartCount}}'"
            before = self.shell(count)
            self.shell(f"kubectl -n shop exec {name} -- sh -c 'kill 1'")
            wait_until(f"{name} is ready again", lambda: self.shell(count) != before and self._pod(name)[1], interval=2)
        self.shell(guide("backup"))
        step("deleting those two pods, which return with the mistyped key")
        for name in ("orders-1", "orders-0"):
            self._await_new_pod(name, f"kubectl -n shop delete pod/{name}")
        expect(not self._pod("orders-2")[1], "no pod stops the rollout")
        self._change("helm rollback orders -n shop")

    def roll_back_from_rocksdb(self):
        step("switching to RocksDB")
        self._change(f"""{UPGRADE} --set 'config=[service.orders]\npartitions = 4\nstate = "rocksdb"\n[log]\nsnapshot_bytes = 65536'""")
        step("rolling back from RocksDB, and deleting another pod")
        self.shell("helm rollback orders -n shop")
        self._wait_for_finding("services_not_added")
        self._await_new_pod("orders-1", "kubectl -n shop delete pod/orders-1")
        self._expect_setting("rocksdb")
        self._change("helm rollback orders -n shop")

    def fail_upgrade(self):
        step("rolling back an upgrade that Kubernetes has refused, after a restart")
        self._expect_error(f"{UPGRADE} --set 'storage.size=11Gi,cluster.http_origins={{https://unwanted.example.com}}'", "StatefulSet")
        self._replace_pod("orders-1", "kubectl -n shop delete pod/orders-1")
        self._change("helm rollback orders -n shop")
        self._expect_setting("unwanted.example.com", False)

    def disrupt(self):
        step("evicting a pod")
        evict = """echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "POD"}}' |
            kubectl create --raw /api/v1/namespaces/shop/pods/POD/eviction -f -"""
        self._replace_pod("orders-0", f"{evict.replace('POD', 'orders-0')}\nif {evict.replace('POD', 'orders-1')}; then exit 1; fi")
        step("deleting a claim")
        self._replace_pod("orders-1", "kubectl -n shop delete pvc/data-orders-1 pod/orders-1")

    def scale(self):
        step("growing to five pods")
        founders = [self._pod(f"orders-{i}") for i in range(3)]
        self._expect_error(f"{UPGRADE} --set replicas=5,founders=5", "cannot be a founder")
        self._change(guide("scale up") + guide("certificates").replace("0 1 2", "3 4"))
        step("restarting the new pods, with and without their volumes")
        self._replace_pod("orders-3", "kubectl -n shop delete pod/orders-3")
        self._replace_pod("orders-4", "kubectl -n shop delete pvc/data-orders-4 pod/orders-4")
        step("shrinking to three pods")
        for _ in range(2):
            self._expect_error("helm rollback orders 1 -n shop", "nodes remove orders-3")
        history = json.loads(self.shell("helm history orders -n shop -o json"))
        deployed = next(each["revision"] for each in history if each["status"] == "deployed")
        self._change(f"helm rollback orders {deployed} -n shop\n" + guide("scale down"))
        expect([self._pod(f"orders-{i}") for i in range(3)] == founders, "the scaling has restarted a founder")

    def grow_volumes(self):
        if "true" in self.shell("kubectl get storageclass -o 'jsonpath={..allowVolumeExpansion}'"):
            step("growing the volumes")
            self._change(guide("grow volumes"))

    def apply_manifest(self):
        step("changing a setting that needs a restart, with helm template and kubectl apply")
        apply = f"helm template orders {CHART} -n shop -f current.yaml --set storage.size=$size,cluster.profile=wan | kubectl -n shop apply -f -"
        size = "size=$(kubectl -n shop get statefulset/orders -o 'jsonpath={..requests.storage}')"
        self._change(f"helm get values orders -n shop -o yaml >current.yaml; {size}; {apply}; {apply}")
        self._expect_setting('profile = "wan"')

    def restore(self):
        step("restoring a backup in another namespace, which is installed in the order of Argo CD")
        self.shell(guide("backup") + f"""kubectl create namespace drill
            helm template orders {CHART} -n drill -f values.yaml -s templates/member-check.yaml | kubectl -n drill apply -f -
            kubectl -n drill wait --for=condition=complete --timeout=180s job --all
            kubectl -n drill create secret generic orders-users --from-file=users.toml
            kubectl -n drill create secret generic orders-operator --from-file=secret=ann.secret
            helm template orders {CHART} -n drill -f values.yaml --no-hooks | kubectl -n drill apply -f -
            {guide("certificates").replace("-n shop", "-n drill")}
            {guide("restore")}""")
        original, copy = (self.shell(self._command("call product tea", namespace)) for namespace in ("shop", "drill"))
        expect(copy == original, f"the copy has {copy} instead of {original}")
        step("stopping all pods")
        self.shell("""kubectl delete namespace drill --wait=false; helm uninstall orders -n shop
            kubectl wait --for=delete --timeout=120s --all-namespaces pod -l app.kubernetes.io/instance=orders,app.kubernetes.io/name""")

    def install_kv(self):
        step("installing kv with the usual values, after a failed attempt")
        (self._workstation / "values.yaml").write_text(USUAL_VALUES + SMALL)
        install = f"helm upgrade --install store {CHART} -n shop -f values.yaml"
        self._expect_error(f"{install} --set storage.size=large", "StatefulSet")
        self.shell(f"{install} --set tls.enabled=false,users.secretName=,users.operatorSecretName= --wait")
        step("turning on TLS and users")
        *certificates, wait = block("certificates").splitlines()
        self.shell("\n".join([f"{install} --no-hooks", *certificates, block("restart all"), wait, "kubectl -n shop exec kv-0 -- cat /extra/secret"]))
        expect("kv-0" in self.shell("kubectl -n shop get pods -l team=shop"), "the pods lack their label")
        self.shell(f"kubectl -n clients exec partners -- sh -c {shlex.quote(block('client'))}")
        step("installing kv again, with its volumes and another setting")
        self.shell(f"helm uninstall store -n shop --cascade foreground --wait\n{install} --set cluster.profile=wan --wait")
        expect('"wan"' in self.shell(block("exec").replace("kv status", "kv settings show")), "the old settings have stayed")
        read = f"kubectl -n clients exec partners -- sh -c {shlex.quote(block('client').replace('set greeting hello', 'get greeting'))}"
        # The new Service has another address, and the cluster's DNS may still have cached the old one.
        wait_until("the client reaches the new Service", lambda: self._attempt(read)[0] == 0, interval=2)
        expect("hello" in self.shell(read), "a write is missing")


@contextlib.contextmanager
def cluster(work, context):
    """Yields the prefix of Scenario. No command can reach another cluster, because KUBECONFIG names only this one."""
    for name in [name for name in os.environ if name.startswith("HELM_")]:
        del os.environ[name]
    os.environ["HELM_MAX_HISTORY"] = "100"  # The scenario returns to its first revision.
    if context:
        (work / "kubeconfig").touch(0o600)
        (work / "kubeconfig").write_text(run("kubectl", "config", "view", "--minify", "--flatten", "--context", context))
        yield ["env", f"KUBECONFIG={work}/kubeconfig"]
        return
    step("starting Kubernetes")
    try:
        run(KUBE_CLUSTER, "up", work / "kubernetes")
        yield [KUBE_CLUSTER, "exec", work / "kubernetes"]
    finally:
        run(KUBE_CLUSTER, "down", work / "kubernetes")


def check_chart(archives, work, context, load_image):
    """Requires create_certificate(). Without a `context`, starts a cluster. `load_image` is the command that loads an archive."""
    workstation = work / "kubernetes-workstation"
    workstation.mkdir()
    (workstation / "deploy").symlink_to(SOURCE / "deploy")
    for file in (HERE / "load.py", work / "partners.crt", work / "partners.key"):
        shutil.copy(file, workstation)
    with cluster(work, context) as prefix:
        scenario = Scenario(prefix, workstation)
        scenario.check_values()
        for archive in archives:
            scenario.shell(f"{load_image or 'ctr -n k8s.io images import'} {shlex.quote(str(archive))}")
        scenario.install()
        with scenario.load():
            scenario.upgrade_and_roll_back()
            scenario.overlap_rollouts()
            scenario.refuse_file()
            scenario.mistype_key()
            scenario.fail_upgrade()
            scenario.disrupt()
            scenario.scale()
            scenario.grow_volumes()
            scenario.roll_back_from_rocksdb()
            scenario.apply_manifest()  # Helm 4 refuses to upgrade what kubectl has changed.
        scenario.restore()
        scenario.install_kv()
        scenario.shell("kubectl delete namespace shop clients --wait=false")
