// Runs one statement at a time, and renders its progress a few times per second.

import { useEffect, useRef, useState } from "preact/hooks";
import { type ApiError, toApiError } from "../../api/client";
import { follow } from "../../api/stream";
import { explain } from "./explain";
import { Result } from "./result";
import { split } from "./statements";

const RENDER_INTERVAL_MS = 200;
const NOTES_MAX = 50;

export interface Run {
  isPlan: boolean;
  statementCount: number;
  state: "running" | "finished" | "stopped" | "failed";
  result?: Result;
  notes: { isWarning: boolean; text: string }[];
  error?: ApiError;
}

export interface Runner {
  run?: Run;
  start: (sql: string, isPlan: boolean) => Promise<Run>;
  stop: () => void;
}

export function useRunner(): Runner {
  const [shown, setShown] = useState<Run>();
  const current = useRef<AbortController | null>(null);
  const stop = (): void => current.current?.abort();
  useEffect(() => stop, []);
  const start = async (sql: string, isPlan: boolean): Promise<Run> => {
    stop();
    const controller = (current.current = new AbortController());
    const explained = isPlan ? explain(sql) : undefined;
    const run: Run = { isPlan, statementCount: split(sql).length, state: "running", notes: [] };
    let timer: number | undefined;
    const render = (): void => {
      timer = undefined;
      if (current.current === controller) setShown({ ...run });
    };
    render();
    try {
      for await (const { name, data } of follow(explained?.sql ?? sql, controller.signal)) {
        if (name === "columns") run.result = new Result(data);
        else if (name === "rows") run.result?.add(data);
        else
          run.notes = [...run.notes, { isWarning: name === "warning", text: data.message }].slice(
            -NOTES_MAX,
          );
        if (run.result?.isFull) controller.abort();
        controller.signal.throwIfAborted();
        timer ??= window.setTimeout(render, RENDER_INTERVAL_MS);
      }
      run.state = "finished";
    } catch (error) {
      run.state = controller.signal.aborted ? "stopped" : "failed";
      if (run.state === "failed") run.error = toApiError(error);
      if (run.error) explained?.relocate(run.error.body);
    }
    render();
    return run;
  };
  return { run: shown, start, stop };
}
