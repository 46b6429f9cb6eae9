"""A real Kubernetes control plane: etcd, the API server, and the controllers that the chart relies on."""

import http.client
import json
import os
import ssl

from support import Network, expect, run, start, wait_until

CONTROLLERS = "statefulset,job,endpointslice,disruption,serviceaccount,garbagecollector,pvc-protection"

# Accepts any certificate, as the kubelet's probes do.
UNVERIFIED = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
UNVERIFIED.check_hostname = False
UNVERIFIED.verify_mode = ssl.CERT_NONE


class ControlPlane:
    def __init__(self, work):
        """Starts the control plane, and points KUBECONFIG at the API server."""
        self._token = os.urandom(16).hex()
        key, tokens, config = work / "accounts.key", work / "tokens.csv", work / "kubeconfig"
        run("openssl", "genrsa", "-out", key, "2048")
        tokens.write_text(f"{self._token},admin,admin,system:masters\n")
        config.touch(0o600)
        config.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "check",
            "clusters": [{"name": "check", "cluster": {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True}}],
            "users": [{"name": "admin", "user": {"token": self._token}}],
            "contexts": [{"name": "check", "context": {"cluster": "check", "user": "admin"}}]}))
        os.environ.update(KUBECONFIG=str(config), HOME=str(work))
        # The API server rejects every pod that does not meet the Pod Security Standard `restricted`.
        admission = work / "admission.json"
        admission.write_text(json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
            "plugins": [{"name": "PodSecurity", "configuration": {
                "apiVersion": "pod-security.admission.config.k8s.io/v1", "kind": "PodSecurityConfiguration",
                "defaults": {"enforce": "restricted"}}}]}))

        start(work / "etcd.log", "etcd", "--data-dir", work / "etcd")
        start(work / "apiserver.log", "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--cert-dir={work}",
              "--bind-address=127.0.0.1", f"--advertise-address={Network.ADDRESS}", "--service-cluster-ip-range=10.96.0.0/16",
              f"--token-auth-file={tokens}", "--authorization-mode=RBAC", f"--admission-control-config-file={admission}",
              "--service-account-issuer=https://kubernetes.default.svc", f"--service-account-key-file={key}",
              f"--service-account-signing-key-file={key}")
        wait_until("the API server is ready", self._is_ready)
        start(work / "controllers.log", "kube-controller-manager", f"--kubeconfig={config}", "--leader-elect=false",
              "--secure-port=0", f"--controllers={CONTROLLERS}")

    def _is_ready(self):
        try:
            return self.request("GET", "/readyz")[0] == 200
        except OSError:
            return False

    def request(self, method, path, body=None):
        """Returns the HTTP status and the body of the response. PATCH sends a JSON merge patch."""
        connection = http.client.HTTPSConnection("127.0.0.1", 6443, context=UNVERIFIED, timeout=60)
        try:
            connection.request(method, path, body and json.dumps(body), {
                "Authorization": f"Bearer {self._token}",
                "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"})
            response = connection.getresponse()
            return response.status, response.read().decode()
        finally:
            connection.close()

    def get(self, path):
        """Returns the object, or None if the object does not exist."""
        status, body = self.request("GET", path)
        expect(status in (200, 404), f"GET {path}: {status} {body}")
        return json.loads(body) if status == 200 else None

    def change(self, method, path, body=None):
        status, text = self.request(method, path, body)
        expect(status < 300, f"{method} {path}: {status} {text}")
