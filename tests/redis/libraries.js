// Runs unchanged Node libraries on two sites. libraries.py starts this file, and cuts and heals the link between the phases.
// The scenarios are generators, as described in scenarios.py.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createInterface } from "node:readline";

import { createKeyv } from "@keyv/redis";
import { RedisStore as SessionStore } from "connect-redis";
import express from "express";
import { rateLimit } from "express-rate-limit";
import session from "express-session";
import Redis from "ioredis";
import { RedisStore as LimitStore } from "rate-limit-redis";
import { RateLimiterRedis } from "rate-limiter-flexible";
import { createClient } from "redis";

const host = "127.0.0.1";
const ports = process.argv.slice(2, 4).map(Number);
const match = process.argv[4] ?? "";
const areSeparate = ports[0] !== ports[1];
const equal = assert.deepEqual;
let failures = 0;

function fail(what, error) {
  failures += 1;
  console.error(`FAILED ${what}\n`, error);
}

const onBoth = (make) => Promise.all(ports.map(make));

function nodeRedis(port, options = {}) {
  const client = createClient({ socket: { host, port, reconnectStrategy: false }, ...options });
  return client.on("error", (error) => fail("a connection of node-redis", error)).connect();
}

async function ioredis(port) {
  const client = new Redis({ host, port, lazyConnect: true, retryStrategy: null });
  await client.on("error", (error) => fail("a connection of ioredis", error)).connect();
  return client;
}

// Serves an application, and returns a function that requests a path from it.
async function serve(app) {
  const server = app.listen(0, host);
  await once(server, "listening");
  return (path, cookie) => fetch(`http://${host}:${server.address().port}${path}`, { headers: cookie ? { cookie } : {} });
}

async function* nodeRedisCommands(RESP) {
  const [a, b] = await onBoth((port) => nodeRedis(port, { RESP, name: "test" }));
  const [views, cart, profile, scores] = ["views", "cart", "profile", "scores"].map((name) => `node${RESP}:${name}`);
  equal(await a.multi().hSet(profile, { name: "ann" }).expire(profile, 1000).sAdd(cart, "tea").exec(), [1, 1, 1]);
  yield;
  for (const [site, item] of [[a, "milk"], [b, "bread"]]) {
    await Promise.all(Array.from({ length: 100 }, () => site.incr(views)));
    await site.multi().sAdd(cart, item).hSet(profile, item, "yes").zIncrBy(scores, 1.5, "ann").exec();
  }
  await a.sRem(cart, "tea");
  yield;
  for (const site of [a, b]) {
    equal(await site.get(views), "200");
    equal((await site.sMembers(cart)).sort(), ["bread", "milk"]);
    equal({ ...(await site.hGetAll(profile)) }, { name: "ann", milk: "yes", bread: "yes" });
    equal(await site.zRangeWithScores(scores, 0, -1), [{ value: "ann", score: 3 }]);
    const keys = new Set();
    for await (const page of site.scanIterator({ MATCH: `node${RESP}:*`, COUNT: 20 })) page.forEach((key) => keys.add(key));
    equal(keys, new Set([views, cart, profile, scores]));
  }
}

async function* ioredisCommands() {
  const [a, b] = await onBoth(ioredis);
  const bytes = Buffer.from([0, 255, 13, 10]);
  equal(await a.multi().set("io:bytes", bytes, "EX", 1000).incr("io:views").exec(), [[null, "OK"], [null, 1]]);
  await assert.rejects(a.lpush("io:bytes", "x"), /WRONGTYPE/);
  yield;
  for (const [site, item] of [[a, "milk"], [b, "bread"]]) {
    site.defineCommand("view", { numberOfKeys: 1, lua: "return redis.call('INCRBY', KEYS[1], ARGV[1])" });
    await site.view("io:views", 10);
    const replies = await site.pipeline().view("io:views", 5).hset("io:cart", item, 1).rpush("io:log", item).exec();
    equal(replies.map(([error]) => error), [null, null, null]);
  }
  yield;
  for (const site of [a, b]) {
    equal(await site.getBuffer("io:bytes"), bytes);
    equal(await site.get("io:views"), "31");
    equal(await site.hgetall("io:cart"), { milk: "1", bread: "1" });
    equal((await site.lrange("io:log", 0, -1)).sort(), ["bread", "milk"]);
    equal(new Set((await site.scanStream({ match: "io:*" }).toArray()).flat()).size, 4);
  }
}

async function* connectRedis() {
  const stores = await onBoth(async (port) => new SessionStore({ client: await nodeRedis(port) }));
  const [a, b] = await Promise.all(stores.map((store) => {
    const app = express();
    app.use(session({ store, secret: "shared", resave: false, saveUninitialized: false, cookie: { maxAge: 3_600_000 } }));
    app.get("/login/:user", (request, response) => {
      request.session.user = request.params.user;
      response.send("welcome");
    });
    app.get("/logout", (request, response, next) => request.session.destroy((error) => (error ? next(error) : response.send("bye"))));
    app.get("/user", (request, response) => response.send(request.session.user ?? "nobody"));
    return serve(app);
  }));
  const login = async (site, user) => {
    const response = await site(`/login/${user}`);
    equal(await response.text(), "welcome");
    return response.headers.get("set-cookie").split(";")[0];
  };
  const user = async (site, cookie) => (await site("/user", cookie)).text();
  const [ann, bob] = [await login(a, "ann"), await login(a, "bob")];
  // connect-redis rounds lifetimes up to seconds. After a second, a touch is certain to extend the deadline.
  await new Promise((resolve) => setTimeout(resolve, 1100));
  yield;
  equal(await (await a("/logout", ann)).text(), "bye");
  // These requests touch both sessions after the logout.
  equal([await user(b, ann), await user(b, bob)], [areSeparate ? "ann" : "nobody", "bob"]);
  const eve = await login(b, "eve");
  yield;
  for (const site of [a, b]) equal([await user(site, ann), await user(site, bob), await user(site, eve)], ["nobody", "bob", "eve"]);
  equal((await stores[1].all()).map((found) => found.user).sort(), ["bob", "eve"]);
  yield;
  await stores[0].clear();
  equal(await stores[0].length(), 0);
}

async function* keyv() {
  const [a, b] = ports.map((port) => createKeyv(`redis://${host}:${port}`, { namespace: "keyv", throwOnErrors: true }));
  await a.set("old", { n: 1 }, 1_000_000);
  yield;
  equal(await b.get("old"), { n: 1 });
  equal(await b.delete("old"), true);
  await a.set("from a", 1);
  await b.set("from b", 2, 1_000_000);
  yield;
  for (const site of [a, b]) equal(await site.get(["old", "from a", "from b"]), [undefined, 1, 2]);
  await a.clear();
  yield;
  equal(await b.get(["from a", "from b"]), [undefined, undefined]);
}

async function* rateLimiterFlexible(connect, options) {
  const [a, b] = await onBoth(async (port) =>
    new RateLimiterRedis({ storeClient: await connect(port), points: 10, duration: 3600, ...options }));
  await a.consume("known");
  yield;
  for (const site of [a, b]) {
    await site.consume("known", 3);
    await site.consume("new", 2);
  }
  yield;
  for (const site of [a, b]) {
    const [known, fresh] = [await site.get("known"), await site.get("new")];
    equal([known.consumedPoints, fresh.consumedPoints], [7, 4]);
    assert.ok(fresh.msBeforeNext > 3_000_000 && fresh.msBeforeNext <= 3_600_000, `${fresh.msBeforeNext} ms remain`);
  }
  equal((await b.consume("known", 3)).remainingPoints, 0);
  yield;
  await assert.rejects(a.consume("known"), (refusal) => refusal.consumedPoints === 11);
}

async function* rateLimitRedis() {
  const [a, b] = await onBoth(async (port) => {
    const client = await nodeRedis(port);
    const store = new LimitStore({ sendCommand: (...command) => client.sendCommand(command) });
    const app = express().use(rateLimit({ windowMs: 3_600_000, limit: 6, store }));
    return serve(app.get("/", (request, response) => response.send("hello")));
  });
  equal((await a("/")).status, 200);
  yield;
  for (const site of [a, a, b, b]) equal((await site("/")).status, 200);
  yield;
  const last = await b("/");
  equal([last.status, last.headers.get("x-ratelimit-remaining")], [200, "0"]);
  yield;
  equal((await a("/")).status, 429);
}

const running = new Map(Object.entries({
  "node-redis with RESP2": nodeRedisCommands(2),
  "node-redis with RESP3": nodeRedisCommands(3),
  "ioredis": ioredisCommands(),
  "connect-redis": connectRedis(),
  "Keyv": keyv(),
  "rate-limiter-flexible with ioredis": rateLimiterFlexible(ioredis, { keyPrefix: "flexible-io" }),
  "rate-limiter-flexible with node-redis": rateLimiterFlexible(nodeRedis, { keyPrefix: "flexible-node", useRedisPackage: true }),
  "rate-limit-redis": rateLimitRedis(),
}).filter(([name]) => name.includes(match)));
const names = [...running.keys()];

process.on("unhandledRejection", (error) => fail("in the background", error));
const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
for (const phase of ["before the cut", "during the cut", "after healing", "at the end"]) {
  for (const [name, scenario] of running) {
    const timeout = new Promise((_, reject) => setTimeout(() => reject(new Error("no result after 60 s")), 60_000));
    try {
      if ((await Promise.race([scenario.next(), timeout])).done) running.delete(name);
    } catch (error) {
      fail(`${phase}: ${name}`, error);
      running.delete(name);
    }
  }
  if (phase !== "at the end") {
    console.log("waiting");
    if ((await input.next()).done) process.exit(1);
  }
}
console.error(`${names.join("; ")}: ${failures} failed`);
process.exit(failures === 0 ? 0 : 1);
