import assert from "node:assert/strict";
import test from "node:test";
import { skewOf, subtaskLoads } from "../src/pages/job/subtask-load";

const stage = (rows, ms = 1000) => ({
  subtasks: rows.map((rows_in, index) => ({
    ...{ index, rows_in, rows_out: 0 },
    ...{ busy_ms: ms / 4, idle_ms: (ms * 3) / 4, back_pressured_ms: 0 },
  })),
});

test("skew compares the fullest subtask with the mean, given enough rows", () => {
  assert.equal(skewOf(stage([500, 500])), 1);
  assert.equal(skewOf(stage([1000, 0, 0, 0])), 4);
  assert.equal(skewOf(stage([3, 0])), null);
  assert.equal(skewOf(stage([1000])), null);
});

test("rates cover the time since the earlier sample, and shares the whole attempt", () => {
  const [first] = subtaskLoads(stage([900, 100], 3000), stage([100, 100]));
  assert.equal(first.share, 0.9);
  assert.deepEqual(first.rates, { input: 400, output: 0, busy: 0.25, backPressured: 0 });
  assert.equal(subtaskLoads(stage([1]), stage([1]))[0].rates, undefined);
});
