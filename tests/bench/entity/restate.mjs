// The counter of apps/samples/counter and the order of apps/samples/orders, for Restate. Usage: node restate.mjs NPM_DIRECTORY PORT
import { createRequire } from "node:module";

// The SDK needs this function of Node.js 22.
Promise.withResolvers ??= () => {
  let settlers;
  const promise = new Promise((resolve, reject) => (settlers = { resolve, reject }));
  return { promise, ...settlers };
};
const [directory, port] = process.argv.slice(2);
const { object, serve, TerminalError } = createRequire(`${directory}/`)("@restatedev/restate-sdk");

const counter = object({
  name: "counter",
  handlers: {
    async Add(context, { amount }) {
      const value = amount + ((await context.get("value")) ?? 0);
      context.set("value", value);
      return { value };
    },
  },
});

const product = object({
  name: "product",
  handlers: {
    async Reserve(context, { count }) {
      const stock = (await context.get("stock")) ?? 1e9;
      if (stock < count) throw new TerminalError("sold out");
      context.set("stock", stock - count);
    },
  },
});

const order = object({
  name: "order",
  handlers: {
    async Place(context, placed) {
      if (await context.get("order")) throw new TerminalError("the order exists");
      context.set("order", placed);
      await context.objectClient(product, placed.sku).Reserve(placed);
      await context.run("charge", () => console.log(`charge ${placed.total} for ${context.key}`));
      await context.run("ship", () => console.log(`ship for ${context.key}`));
      return { outcome: "shipped" };
    },
  },
});

serve({ services: [counter, product, order], port: Number(port) });
