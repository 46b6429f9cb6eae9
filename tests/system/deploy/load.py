"""Runs in a pod of chart.py: places orders until the standard input ends, and fails if a request has failed or a write is lost.

The clients keep their connections alive, and never retry. The pod is also the HTTPS server that the effects of `orders` call.
"""

import http.client
import http.server
import json
import ssl
import sys
import threading
import time
from pathlib import Path

API = "/api/v1/services/orders"
HEADERS = {"Authorization": "Bearer " + Path("ann.secret").read_text().strip(), "Prefer": "wait=60"}
PRODUCTS = ("tea", "coffee", "milk", "sugar")
calls, failures, shipped, stop = set(), [], {product: [] for product in PRODUCTS}, threading.Event()


class Partners(http.server.BaseHTTPRequestHandler):
    """The bank and the warehouse, which accept every request."""

    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        calls.add(self.path)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def start_partners():
    server = http.server.ThreadingHTTPServer(("", 8443), Partners)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain("partners.crt", "partners.key")
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def connect():
    return http.client.HTTPSConnection("orders.shop.svc", 8080, timeout=90, context=ssl.create_default_context(cafile="certs/ca.crt"))


def call(connection, path, body=None):
    """Returns the reply. The connection reopens by itself after `Connection: close`."""
    connection.request("POST" if body else "GET", path, body and json.dumps(body), HEADERS)
    response = connection.getresponse()
    text = response.read().decode()
    if response.status == 202:
        return call(connection, response.headers["Location"])
    if response.status != 200:
        raise http.client.HTTPException(f"{path}: {response.status} {text}")
    return json.loads(text)


def trade(product):
    """Adds two units to the stock and orders one, so that the stock counts the shipped orders."""
    connection = connect()
    while not stop.wait(0.25):
        order = f"{product}-{time.time_ns()}"
        try:
            call(connection, f"{API}/product/{product}/Restock", {"count": 2, "price": 20})
            reply = call(connection, f"{API}/order/{order}/Place", {"sku": product, "count": 1, "total": 20})
            if reply["outcome"] == "shipped":
                shipped[product].append(order)
            else:
                failures.append(f"{order}: {reply}")
        except (OSError, http.client.HTTPException) as error:
            failures.append(f"{time.strftime('%T')} {error!r}")
            connection.close()


def main():
    start_partners()
    clients = [threading.Thread(target=trade, args=(product,)) for product in PRODUCTS]
    for client in clients:
        client.start()
    sys.stdin.read()
    stop.set()
    for client in clients:
        client.join()

    orders = [order for product in PRODUCTS for order in shipped[product]]
    lost = sum(abs(len(shipped[product]) - call(connect(), f"{API}/product/{product}")["stock"]) for product in PRODUCTS)
    lost += sum(f"/{action}?order={order}" not in calls for order in orders for action in ("charge", "ship"))
    print(*failures[:50], f"{len(orders)} orders, {len(failures)} failed requests, {lost} lost or repeated writes", sep="\n")
    sys.exit(0 if orders and not failures and not lost else 1)


if __name__ == "__main__":
    main()
