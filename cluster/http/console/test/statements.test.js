import assert from "node:assert/strict";
import test from "node:test";
import { split } from "../src/pages/sql/statements";

const texts = (sql) => split(sql).map(({ start, end }) => sql.slice(start, end));

test("a backslash escapes a quote only in an E string", () => {
  const statements = [String.raw`SELECT E'it\'s;'`, String.raw`SELECT 'a\'`, "SELECT 3"];
  assert.deepEqual(texts(statements.join("; ")), statements);
});

test("comments nest unless the text is valid without that", () => {
  assert.deepEqual(texts("/* a /* b */ SELECT 1; */ SELECT 2"), ["SELECT 2"]);
  assert.deepEqual(texts("/* a /* b */ it's; */ SELECT 2"), ["SELECT 2"]);
  assert.deepEqual(texts("/* a/*.csv */ SELECT 1; SELECT '*/'"), ["SELECT 1", "SELECT '*/'"]);
});
