// Derives the load of each subtask of a stage, and how unevenly they share its rows.

import type { Stage, Subtask } from "../../api/types";

/** With fewer rows, chance alone makes the shares uneven. */
const ROWS_PER_SUBTASK_MIN = 100;

export interface SubtaskLoad extends Subtask {
  /** Its share of the stage's rows in the current attempt. */
  share: number;
  /** Rows per second and shares of time. A subtask whose clock stands still has none. */
  rates?: { input: number; output: number; busy: number; backPressured: number };
}

/** Compares a stage with an earlier sample of it, or else with its start. */
export function subtaskLoads(stage: Stage, before?: Stage): SubtaskLoad[] {
  const total = stage.subtasks.reduce((sum, it) => sum + it.rows_in, 0);
  const clock = (it?: Subtask): number => (it ? it.busy_ms + it.idle_ms + it.back_pressured_ms : 0);
  const loads = stage.subtasks.map((now): SubtaskLoad => {
    const then = before?.subtasks.find((it) => it.index === now.index);
    const elapsed = clock(now) - clock(then);
    const perMs = (counter: "rows_in" | "rows_out" | "busy_ms" | "back_pressured_ms"): number =>
      Math.max(now[counter] - (then?.[counter] ?? 0), 0) / elapsed;
    const rates = {
      input: perMs("rows_in") * 1000,
      output: perMs("rows_out") * 1000,
      busy: perMs("busy_ms"),
      backPressured: perMs("back_pressured_ms"),
    };
    return { ...now, share: total && now.rows_in / total, ...(elapsed > 0 && { rates }) };
  });
  return loads.sort((one, other) => one.index - other.index);
}

/** Returns the rows of the fullest subtask divided by the mean, if there are enough to tell. */
export function skewOf(stage: Stage): number | null {
  const rows = stage.subtasks.map((it) => it.rows_in);
  const mean = rows.reduce((sum, it) => sum + it, 0) / rows.length;
  return rows.length > 1 && mean >= ROWS_PER_SUBTASK_MIN ? Math.max(...rows) / mean : null;
}
