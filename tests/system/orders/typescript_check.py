#!/usr/bin/env python3
"""Generates TypeScript clients with openapi-typescript, and calls the samples auction and orders. Needs npm and its registry.

Usage: typescript_check.py BIN_DIRECTORY
"""

import pathlib
import subprocess
import sys

sys.dont_write_bytecode = True
from orders_test import Cluster, check

CLIENT = """
import createClient from "openapi-fetch";
import type { paths as House } from "./auction.js";
import type { paths as Orders } from "./orders.js";

const house = createClient<House>({ baseUrl: "HOUSE_URL" }), shop = createClient<Orders>({ baseUrl: "ORDERS_URL" });
const as = (group: string) => ({ "Understudy-Caller": "mia", "Understudy-Groups": group });
const at = (key: string) => ({ path: { key } });
await house.POST("/api/v1/services/house/account/{key}/Deposit", { params: at("ann"), headers: as("cashiers"), body: { amount: 7 } });
const account = await house.GET("/api/v1/services/house/account/{key}", { params: at("ann"), headers: as("cashiers") });
await shop.POST("/api/v1/services/orders/product/{key}/Restock",
                { params: at("tea"), headers: as("managers"), body: { count: COUNT, price: 5 } });
const { data } = await shop.POST("/api/v1/services/orders/order/{key}/Place", { params: at("o"), body: { sku: "tea", count: 1, total: 5 } });
console.log(account.data?.balance, data && "outcome" in data && data.outcome);
"""

programs = pathlib.Path(sys.argv[1])
with Cluster(programs / "auction", "[service.house]", "a") as house, Cluster(programs / "orders", "[service.orders]", "a") as shop:
    def run(command, **options):
        return subprocess.run(command.split(), cwd=shop.directory, stdout=subprocess.PIPE, text=True, **options)

    def compile_client(count):
        text = CLIENT.replace("HOUSE_URL", house.url("a")).replace("ORDERS_URL", shop.url("a")).replace("COUNT", count)
        (shop.directory / "client.mts").write_text(text)
        return run("npx tsc --strict --skipLibCheck --target es2022 --module nodenext client.mts").stdout

    run("npm install --prefix . --ignore-scripts typescript@5 openapi-typescript@7 openapi-fetch", check=True)
    for name, cluster in (("auction", house), ("orders", shop)):
        cluster.start("a")
        cluster.wait_until_ready()
        run(f"npx openapi-typescript {cluster.url('a')}api/v1/openapi.json -o {name}.d.ts", check=True)
    check("'string' is not assignable to type 'number'" in compile_client('"five"'), True, "the error for a wrong field type")
    check(compile_client("5"), "", "the errors of the right client")
    check(run("node client.mjs").stdout, "7 shipped\n", "the client's output")
    print("ok")
