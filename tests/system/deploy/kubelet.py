"""Takes the place of the scheduler, the kubelet and the cluster DNS, which would need a container runtime.

Every decision follows the objects in the API server, so the pods run with exactly what the chart has rendered.
"""

import base64
import contextlib
import http.client
import json
import os
import re
import signal
import subprocess
import threading
import time
import traceback
from pathlib import Path

from control_plane import UNVERIFIED
from support import run, start


class ProjectedVolume:
    """A directory with the keys of ConfigMaps and Secrets. As in a pod, the files are behind the link ..data."""

    def __init__(self, api, namespace_path, volume, directory, group):
        self._api, self._namespace_path, self._directory, self._group = api, namespace_path, directory, group
        kind = next(key for key in volume if key != "name")
        self._mode = volume[kind]["defaultMode"]
        self._sources = volume[kind].get("sources", [volume])
        self._files = None

    def _read(self):
        files = {}
        for source in self._sources:
            secret = source.get("secret")
            reference = secret or source["configMap"]
            name = reference.get("secretName") or reference["name"]
            found = self._api.get(f"{self._namespace_path}/{'secrets' if secret else 'configmaps'}/{name}")
            if not found and reference.get("optional"):
                continue
            if not found:
                return None
            for item in reference.get("items") or [{"key": key, "path": key} for key in found["data"]]:
                value = found["data"][item["key"]]
                files[item["path"]] = base64.b64decode(value) if secret else value.encode()
        return files

    def refresh(self):
        """Replaces the files atomically if a source has changed. Returns false if a source is missing."""
        files = self._read()
        if files and files != self._files:
            version = self._directory / f"..{time.time_ns()}"
            for path, content in files.items():
                (version / path).parent.mkdir(parents=True, exist_ok=True)
                (version / path).write_bytes(content)
                (version / path).chmod(self._mode)
                os.chown(version / path, 0, self._group)
            (self._directory / "..new").symlink_to(version.name)
            (self._directory / "..new").replace(self._directory / "..data")
            for entry in version.iterdir():
                if not (self._directory / entry.name).is_symlink():
                    (self._directory / entry.name).symlink_to(f"..data/{entry.name}")
            self._files = files
        return files is not None


class Probe:
    """One HTTP probe of a container, with the probe's period and failure threshold."""

    def __init__(self, container, name, address):
        self._spec = container[name]
        self._address = address
        self._port = next(port["containerPort"] for port in container["ports"] if port["name"] == self._spec["httpGet"]["port"])
        self._due = 0
        self._failures = 0
        self.passing = False

    def has_failed(self):
        return self._failures >= self._spec["failureThreshold"]

    def run_if_due(self):
        if time.monotonic() < self._due:
            return
        self._due = time.monotonic() + self._spec["periodSeconds"]
        succeeded = self._request()
        self._failures = 0 if succeeded else self._failures + 1
        self.passing = succeeded or (self.passing and not self.has_failed())

    def _request(self):
        target = {"host": self._address, "port": self._port, "timeout": self._spec["timeoutSeconds"]}
        secure = self._spec["httpGet"]["scheme"] == "HTTPS"
        connection = http.client.HTTPSConnection(**target, context=UNVERIFIED) if secure else http.client.HTTPConnection(**target)
        try:
            connection.request("GET", self._spec["httpGet"]["path"])
            return 200 <= connection.getresponse().status < 400
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()


class Pod:
    """Runs the container of one pod as process 1 of its own namespaces, until the pod is deleted."""

    def __init__(self, kubelet, pod, address):
        self._kubelet, self._api, self._spec, self._address = kubelet, kubelet.api, pod["spec"], address
        self._container, = self._spec["containers"]
        self.name, self._uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        self._namespace_path = f"/api/v1/namespaces/{pod['metadata']['namespace']}"
        self._path = f"{self._namespace_path}/pods/{self.name}"
        self._directory = kubelet.work / f"{self.name}-{address}"
        self._projected = []
        self._mounts = []
        self._ready = None
        self.log = self._directory.with_name(self._directory.name + ".log")
        self.deleted = threading.Event()
        self.exit_codes = []

    def run(self):
        binding = {"metadata": {"name": self.name, "uid": self._uid}, "target": {"name": "machine"}}
        if self._api.request("POST", f"{self._path}/binding", binding)[0] != 201:
            return  # The pod has been deleted in the meantime.
        self._prepare_volumes()
        while not self.deleted.is_set() and not all(volume.refresh() for volume in self._projected):
            self.deleted.wait(1)
        self._kubelet.network.add_host(self._address)
        if self._spec["restartPolicy"] == "Never":
            return self._run_to_completion()
        while not self.deleted.is_set():
            self._run_container()
            self.deleted.wait(2)
        self._kubelet.network.remove_host(self._address)
        self._api.change("DELETE", f"{self._path}?gracePeriodSeconds=0")

    def _run_to_completion(self):
        self.exit_codes.append(start(self.log, *self._sandbox(self._container["command"] + self._container["args"])).wait())
        self._kubelet.network.remove_host(self._address)
        self._api.change("PATCH", f"{self._path}/status", {"status": {"phase": "Failed" if self.exit_codes[0] else "Succeeded"}})

    def _prepare_volumes(self):
        group = self._spec["securityContext"]["fsGroup"]
        volumes = {volume["name"]: volume for volume in self._spec.get("volumes", [])}
        for mount in self._container.get("volumeMounts", []):
            volume = volumes[mount["name"]]
            if "persistentVolumeClaim" in volume:
                path = f"{self._namespace_path}/persistentvolumeclaims/{volume['persistentVolumeClaim']['claimName']}"
                directory = self._kubelet.work / f"volume-{self._api.get(path)['metadata']['uid']}"
                (directory / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
                os.chown(directory, 0, group)
                directory.chmod(0o2775)
            else:
                directory = self._directory / mount["name"]
                directory.mkdir(parents=True)
                self._projected.append(ProjectedVolume(self._api, self._namespace_path, volume, directory, group))
            Path(self._kubelet.images[self._container["image"]] + mount["mountPath"]).mkdir(parents=True, exist_ok=True)
            self._mounts += ["--ro-bind" if mount.get("readOnly") else "--bind", directory, mount["mountPath"]]

    def _sandbox(self, command, *options):
        """Returns a command line that runs `command` with the container's files, user and environment."""
        user = self._spec["securityContext"]
        variables = {entry["name"]: entry.get("value", self.name) for entry in self._container["env"]}
        root = "--ro-bind" if self._container["securityContext"]["readOnlyRootFilesystem"] else "--bind"
        return ["nsenter", f"--net=/run/netns/{self._address}", "bwrap", *options,
                root, self._kubelet.images[self._container["image"]], "/", "--proc", "/proc", "--dev", "/dev", *self._mounts,
                "--ro-bind", self._kubelet.hosts, "/etc/hosts", "--chdir", "/", "--cap-add", "ALL",
                "--unshare-pid", "--as-pid-1", "--unshare-uts", "--hostname", self._spec.get("hostname", self.name),
                "setpriv", f"--reuid={user['runAsUser']}", f"--regid={user['runAsGroup']}", f"--groups={user['fsGroup']}",
                "--no-new-privs", "--inh-caps=-all", "--bounding-set=-all",
                "env", "-i", "PATH=/usr/local/bin:/usr/bin", *(f"{name}={value}" for name, value in variables.items()),
                *(re.sub(r"\$\((\w+)\)", lambda name: variables.get(name[1], name[0]), word) for word in command)]

    def execute(self, command, text):
        """Runs a command like `kubectl exec -i`, with `text` as the input, and returns the output."""
        return run(*self._sandbox(command), input=text)

    def _run_container(self):
        reader, writer = os.pipe()
        command = self._sandbox(self._container["command"] + self._container["args"], "--info-fd", writer)
        process = start(self.log, *command, pass_fds=[writer])
        os.close(writer)
        with open(reader) as info:
            init = json.load(info)["child-pid"]
        self._report(ready=False)
        self._probe(process)
        if process.poll() is None:
            deadline = time.monotonic() + self._spec["terminationGracePeriodSeconds"]
            time.sleep(self._container["lifecycle"]["preStop"]["sleep"]["seconds"])
            with contextlib.suppress(ProcessLookupError):  # A node that cannot start exits during the hook.
                os.kill(init, signal.SIGTERM)
            try:
                process.wait(deadline - time.monotonic())
            except subprocess.TimeoutExpired:
                os.kill(init, signal.SIGKILL)
        self.exit_codes.append(process.wait())
        self._report(ready=False)

    def _probe(self, process):
        """Runs the probes until the container exits, or until the container must be stopped."""
        startup, liveness, readiness = (Probe(self._container, f"{kind}Probe", self._address)
                                        for kind in ("startup", "liveness", "readiness"))
        while process.poll() is None and not startup.has_failed() and not liveness.has_failed() and not self.deleted.wait(1):
            for probe in (liveness, readiness) if startup.passing else (startup,):
                probe.run_if_due()
            self._report(readiness.passing)
            for volume in self._projected:
                volume.refresh()

    def _report(self, ready):
        if ready != self._ready:
            self._ready = ready
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            self._api.change("PATCH", f"{self._path}/status", {"status": {
                "phase": "Running", "podIP": self._address, "podIPs": [{"ip": self._address}],
                "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": now}]}})


class Kubelet:
    """Runs every pod of the API server, and publishes the Services' endpoints in a hosts file."""

    def __init__(self, api, network, images, work):
        self.api, self.network, self.images, self.work = api, network, images, work
        self.hosts = work / "hosts"
        self.hosts.write_text("")
        self.pods = {}  # By uid, in the order of creation. Includes the deleted pods.
        self.endpoints = {}  # The ready addresses, by the name of the Service.
        api.change("POST", "/api/v1/nodes", {"metadata": {"name": "machine"}})
        self._start_thread(self._synchronize)

    def pod(self, name):
        """Returns the most recent pod of that name."""
        return [pod for pod in list(self.pods.values()) if pod.name == name][-1]

    def _start_thread(self, function):
        def run_or_exit():
            try:
                function()
            except Exception:
                traceback.print_exc()
                os._exit(1)
        threading.Thread(target=run_or_exit, daemon=True).start()

    def _synchronize(self):
        while True:
            for pod in self.api.get("/api/v1/pods")["items"]:
                uid = pod["metadata"]["uid"]
                if uid not in self.pods:
                    self.pods[uid] = Pod(self, pod, f"10.0.1.{len(self.pods) + 1}")
                    self._start_thread(self.pods[uid].run)
                if "deletionTimestamp" in pod["metadata"]:
                    self.pods[uid].deleted.set()
            self._publish_endpoints()
            time.sleep(0.5)

    def _publish_endpoints(self):
        endpoints, lines = {}, ["127.0.0.1 localhost"]
        for group in self.api.get("/apis/discovery.k8s.io/v1/endpointslices")["items"]:
            service = group["metadata"]["labels"]["kubernetes.io/service-name"]
            domain = f"{service}.{group['metadata']['namespace']}.svc"
            for endpoint in group["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    address = endpoint["addresses"][0]
                    endpoints.setdefault(service, []).append(address)
                    host = endpoint.get("hostname")
                    lines.append(f"{address} {host}.{domain}.cluster.local" if host else f"{address} {domain}")
        self.endpoints = endpoints
        text = "\n".join(sorted(lines)) + "\n"
        if text != self.hosts.read_text():
            self.hosts.write_text(text)
