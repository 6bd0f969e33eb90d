import assert from "node:assert/strict";
import test from "node:test";
import { History } from "../src/pages/sql/history";
import { mockStorage } from "./storage";

const texts = (history) => history.entries().map((it) => it.sql);

test("SQL that may have a secret is listed but not stored", () => {
  for (const sql of [
    "CREATE USER ada PASSWORD 'hunter2'",
    "alter user ada pasword 'hunter2'",
    "CREATE SECRET s AS $$hunter2$$",
    "CREATE TABLE t (n INT) WITH ('properties.ssl.key.pem' = 'hunter2')",
    "ALTER TABLE t SET ('avro-confluent.basic-auth.user-info'='a:hunter2')",
    "SELECT * FROM 'https://ada:hunter2@example.com/a.csv'",
    "SET 's3.access-key' = 'hunter2'",
    "SELECT 1 -- the password is hunter2",
  ]) {
    const stored = mockStorage();
    const history = new History("ada");
    history.draft = sql;
    history.add(sql, true);
    assert.deepEqual([history.draft, ...texts(history)], [sql, sql]);
    assert.doesNotMatch(stored(), /hunter2/, sql);
  }
});

test("a run is stored once it is accepted, once, and for its user only", () => {
  mockStorage();
  const sql = "SET 'parallelism.default' = '2'; SELECT * FROM t WHERE city = 'Bergen'";
  const history = new History("ada");
  history.add(sql, false);
  assert.deepEqual(texts(new History("ada")), []);
  history.add(sql, true);
  history.add(sql, true);
  assert.deepEqual(texts(history), [sql]);
  assert.deepEqual(texts(new History("ada")), [sql]);
  assert.deepEqual(texts(new History("bob")), []);
  history.clear();
  assert.deepEqual(texts(new History("ada")), []);
});
