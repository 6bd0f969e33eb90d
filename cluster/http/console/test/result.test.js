import assert from "node:assert/strict";
import test from "node:test";
import { chartOf } from "../src/pages/sql/chart-data";
import { jsonOf } from "../src/pages/sql/json";
import { SubscribedResult } from "../src/pages/sql/result";

const columnsOf = (types) => Object.entries(types).map(([name, type]) => ({ name, type }));
const subscribed = (...changes) => {
  const columns = columnsOf({ op: "STRING", checkpoint: "BIGINT", city: "STRING", n: "INT" });
  const result = new SubscribedResult({ columns, bounded: false, changes: false, order_by: [] });
  for (const change of changes) result.add([change]);
  return result;
};

test("an update replaces its row in place", () => {
  const result = subscribed(
    ["+I", "1", "Bergen", "1"],
    ["+I", "1", "Mumbai", "2"],
    ["-U", "2", "Bergen", "1"],
    ["+U", "2", "Bergen", "3"],
  );
  assert.deepEqual(result.rows().map(String), ["Bergen,3", "Mumbai,2"]);
});

test("a deletion removes one copy of a row", () => {
  const result = subscribed(["+I", "1", "a", null], ["+I", "2", "a", null], ["-D", "3", "a", null]);
  assert.deepEqual(result.rows(), [["a", null]]);
});

test("progress is not a row", () => {
  assert.deepEqual(subscribed(["progress", "1", null, null]).rows(), []);
});

test("a chart has neither the op nor the checkpoint", () => {
  const result = subscribed(["+I", "7", "Bergen", "1"]);
  assert.deepEqual(chartOf(result.columns, result.rows()), {
    x: { kind: "label", values: ["Bergen"] },
    series: [{ name: "n", values: [1] }],
  });
});

test("JSON keeps types, all digits, and columns of the same name", async () => {
  const columns = columnsOf({ n: "BIGINT", d: "DOUBLE", s: "STRING", a: "ARRAY<INT>", u: "INT" });
  columns.push({ name: "n", type: "BOOLEAN" });
  const row = ["9007199254740993", "NaN", "1", "[1]", null, "true"];
  assert.equal(
    await jsonOf(columns, [row]).text(),
    '[\n  {"n": 9007199254740993, "d": "NaN", "s": "1", "a": [1], "u": null, "n_": true}\n]\n',
  );
  assert.deepEqual(JSON.parse(await jsonOf(columns, []).text()), []);
});
