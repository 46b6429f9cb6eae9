"""Checks that an effect can call an HTTPS server from the image.

A node loads libcurl and the root certificates only at its first request, so no other part notices if they are missing.
"""

import http.server
import ssl
import threading

from support import attempt, expect, run, start, step, wait_until

API = "http://127.0.0.1:8601/api/v1/services/orders"
CONFIG = """
[cluster]
name = "orders"
profile = "lan"

[service.orders]

[[node]]
name = "a"
address = "127.0.0.1:7601"
admin = "127.0.0.1:8601"
data = "a"
"""


def create_certificate(work):
    """Creates the server's key and its self-signed certificate, and returns the path of the certificate."""
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-days", "1", "-subj", "/CN=partners",
        "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", work / "partners.key", "-out", work / "partners.crt")
    return work / "partners.crt"


class Partners(http.server.BaseHTTPRequestHandler):
    """The bank and the warehouse, which accept every request."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.paths.append(self.path)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def start_partners(work):
    server = http.server.HTTPServer(("127.0.0.1", 0), Partners)
    server.paths = []
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(work / "partners.crt", work / "partners.key")
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def post(path, body):
    return attempt("curl", "-sS", "--noproxy", "*", "-H", "Prefer: wait=30", "-d", body, f"{API}/{path}")[1]


def check_image(root, work):
    """Runs `orders` in the image with the root directory `root`. Requires create_certificate()."""
    step("calling an HTTPS server from an effect in the image")
    partners = start_partners(work)
    home, log = work / "orders-home", work / "orders.log"
    run("install", "-d", "-o", "10001", "-g", "10001", home)
    (home / "orders.toml").write_text(CONFIG)
    node = start(log, "bwrap", "--ro-bind", root, "/", "--proc", "/proc", "--dev", "/dev",
                 "--bind", home, "/var/lib/understudy", "--chdir", "/var/lib/understudy", "--cap-add", "ALL",
                 "--unshare-pid", "--die-with-parent",
                 "setpriv", "--reuid=10001", "--regid=10001", "--clear-groups", "--no-new-privs", "--inh-caps=-all",
                 "env", "-i", "PATH=/usr/local/bin:/usr/bin", f"ORDERS_PARTNERS_URL=https://127.0.0.1:{partners.server_port}",
                 "orders", "run", "--config", "orders.toml", "--node", "a")

    def is_ready():
        expect(node.poll() is None, f"orders has exited:\n{log.read_text()}")
        return attempt("curl", "-sf", "--noproxy", "*", "http://127.0.0.1:8601/readyz")[0] == 0

    try:
        wait_until("orders is ready", is_ready)
        post("product/tea/Restock", '{"count":1}')
        placed = post("order/o-1/Place", '{"sku":"tea","count":1,"total":20}')
        expect('"shipped"' in placed, f"the order was not shipped: {placed}\n{log.read_text()}")
        expect("/charge?order=o-1" in partners.paths, f"the server has received only {partners.paths}")
    finally:
        node.kill()
        node.wait()
        partners.shutdown()
