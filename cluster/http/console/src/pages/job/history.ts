// Derives rates from the counters of a job, and remembers them while its page is open.

import type { Checkpoint, JobDetails, Stage } from "../../api/types";

/** Rates are averages over about this time. */
const WINDOW_MS = 3000;
/** How many points a chart keeps. */
const POINTS_MAX = 600;

export interface History {
  job: JobDetails;
  /** The samples of the current attempt within the window, oldest first. */
  recent: JobDetails[];
  rates: { time_ms: number; input: number; output: number }[];
  /** Oldest first. The server has only the last ten. */
  checkpoints: Checkpoint[];
}

export interface StageLoad {
  backPressured: number | null;
  operators: { input: number; output: number; busy: number }[];
}

export function extend(history: History | undefined, job: JobDetails): History {
  const kept = history?.job.started_ms === job.started_ms ? history : undefined;
  const isComparable = (it: JobDetails): boolean =>
    it.generation === job.generation &&
    it.attempt === job.attempt &&
    it.now_ms >= job.now_ms - WINDOW_MS;
  const earlier = kept?.checkpoints.filter((old) =>
    job.checkpoints.every((it) => it.triggered_ms !== old.triggered_ms),
  );
  const checkpoints = [...(earlier ?? []), ...job.checkpoints].sort(
    (one, other) => one.triggered_ms - other.triggered_ms,
  );
  const recent = [...(kept?.recent.filter(isComparable) ?? []), job];
  const next: History = {
    job,
    recent,
    rates: kept?.rates ?? [],
    checkpoints: checkpoints.slice(-POINTS_MAX),
  };
  if (job.ended_ms !== null) return next;
  let [input, output] = [0, 0];
  for (const stage of job.stages) {
    const { operators } = loadOf(next, stage);
    if (stage.source !== null) input += operators[0]?.output ?? 0;
    if (!job.edges.some((edge) => edge.from === stage.id)) output += operators.at(-1)?.input ?? 0;
  }
  return {
    ...next,
    rates: [...next.rates, { time_ms: job.now_ms, input, output }].slice(-POINTS_MAX),
  };
}

/** Returns a stage as it was at the start of the window, unless there is only one sample. */
export function earlierSample({ recent }: History, stage: Stage): Stage | undefined {
  return recent.length > 1 ? recent[0]?.stages.find((it) => it.id === stage.id) : undefined;
}

/** Returns the load of a stage. For the first sample, it is the average of the whole attempt. */
export function loadOf(history: History, stage: Stage): StageLoad {
  const before = earlierSample(history, stage);
  const total = (it?: Stage): number => (it ? it.busy_ms + it.idle_ms + it.back_pressured_ms : 0);
  // The tasks' own clocks match their counters, which the time of the request does not.
  const elapsed = total(stage) - total(before);
  if (history.job.state !== "running" || elapsed <= 0)
    return { backPressured: null, operators: [] };
  const share = (now: number, then = 0): number => Math.max(now - then, 0) / elapsed;
  const operators = stage.operators.map((now, index) => {
    const then = before?.operators[index];
    return {
      input: share(now.rows_in, then?.rows_in) * stage.tasks * 1000,
      output: share(now.rows_out, then?.rows_out) * stage.tasks * 1000,
      busy: Math.min(share(now.busy_ms, then?.busy_ms), 1),
    };
  });
  return { backPressured: share(stage.back_pressured_ms, before?.back_pressured_ms), operators };
}
