// Loads data again and again while a component is shown.

import { useEffect, useState } from "preact/hooks";
import { type ApiError, toApiError } from "./api/client";

export interface Polled<T> {
  /** The last result, which stays if a later attempt fails. */
  data?: T;
  error?: ApiError;
}

export interface Timing {
  /** The pause between two attempts. With `null`, the data is loaded once. */
  intervalMs?: number | null;
  timeoutMs?: number;
}

/** Polls `load`, which is passed its previous result. A change of `inputs` starts over. */
export function usePoll<T>(
  load: (signal: AbortSignal, previous?: T) => Promise<T>,
  inputs: unknown[],
  { intervalMs = 1000, timeoutMs = 30_000 }: Timing = {},
): Polled<T> {
  const [polled, setPolled] = useState<Polled<T>>({});
  useEffect(() => {
    const unmounted = new AbortController();
    let last: Polled<T> = {};
    let timer: number | undefined;
    const attempt = async (): Promise<void> => {
      const signal = AbortSignal.any([unmounted.signal, AbortSignal.timeout(timeoutMs)]);
      try {
        last = { data: await load(signal, last.data) };
      } catch (error) {
        last = { data: last.data, error: toApiError(error) };
      }
      if (unmounted.signal.aborted) return;
      setPolled(last);
      if (intervalMs !== null) timer = window.setTimeout(() => void attempt(), intervalMs);
    };
    setPolled({});
    void attempt();
    return () => {
      unmounted.abort();
      window.clearTimeout(timer);
    };
  }, [...inputs, intervalMs]);
  return polled;
}
