import assert from "node:assert/strict";
import test from "node:test";
import { subscribe } from "../src/api/subscription";
import { subscriptionOf } from "../src/pages/sql/subscription";
import { mockStorage } from "./storage";

const { AbortController, Response } = globalThis;
const event = (name, data) => `event: ${name}\ndata: ${JSON.stringify(data)}\n`;
const columns = (name = "n") => `${event("columns", { columns: [{ name }] })}\n`;
const rows = (id) => `${event("rows", [])}id: ${id}\n\n`;
const END = `${event("end", {})}\n`;
const ERROR = `${event("error", { error: { code: "statement_failed", message: "refused" } })}\n`;

/** Answers each request with the next body, and returns the requests and the yielded events. */
async function watch(context, bodies, sql = "again") {
  mockStorage();
  const log = [];
  context.mock.method(globalThis, "setTimeout", (run, ms) => void (ms <= 1000 && run()));
  context.mock.method(globalThis, "fetch", async (_, { body, headers }) => {
    log.push(`<${JSON.parse(body).sql} ${headers["last-event-id"] ?? "-"}>`);
    return new Response(bodies.shift() ?? ERROR);
  });
  try {
    for await (const { name } of subscribe(sql, "again", new AbortController().signal)) {
      if (name !== "id") log.push(name);
    }
  } catch (error) {
    log.push(`failed: ${error.message}`);
  }
  return log.join(" ");
}

test("a subscription resumes after the last id, and keeps its rows", async (context) => {
  assert.equal(
    await watch(context, [`${columns()}${rows(1)}:\nid: 2\n\n`, columns() + rows(3) + END], "all"),
    "<all -> columns rows interrupted <again 2> rows",
  );
});

test("it starts again if the history is too short", async (context) => {
  assert.equal(
    await watch(context, [columns() + rows(1), ERROR, columns() + rows(5) + END]),
    "<again -> columns rows interrupted <again 1> <again -> columns rows",
  );
});

test("it starts again after a part of a timestamp", async (context) => {
  assert.equal(
    await watch(context, [columns() + rows(1) + rows("partial"), columns() + END]),
    "<again -> columns rows rows interrupted <again -> columns",
  );
});

test("it starts again if the columns have changed", async (context) => {
  assert.equal(
    await watch(context, [columns() + rows(1), columns("m") + rows(2), columns("m") + END]),
    "<again -> columns rows interrupted <again 1> interrupted <again -> columns",
  );
});

test("it fails if it can neither resume nor start again", async (context) => {
  assert.equal(
    await watch(context, [columns() + rows(1) + ERROR]),
    "<again -> columns rows interrupted <again 1> <again -> failed: refused",
  );
});

test("a script that breaks off before it subscribes is not repeated", async (context) => {
  assert.equal(await watch(context, [""], "all"), "<all -> failed: the stream ended early");
});

test("only the statements that prepare the session are repeated", () => {
  assert.deepEqual(subscriptionOf("USE s; DELETE FROM t; -- now\nsubscribe t (a);"), {
    sqlToRepeat: "USE s;\nsubscribe t (a)",
    hasSnapshot: true,
  });
  assert.equal(subscriptionOf("SUBSCRIBE t WITH (PROGRESS, snapshot = false)").hasSnapshot, false);
  assert.equal(subscriptionOf("SELECT 'SUBSCRIBE t'"), undefined);
});
