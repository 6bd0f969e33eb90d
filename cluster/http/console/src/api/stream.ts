// Follows a statement by its server-sent events. EventSource can send neither a body nor a token.

import { ApiError, send } from "./client";
import type { Announcement, ErrorBody, Row } from "./types";

export type StreamEvent =
  | { name: "columns"; data: Announcement }
  | { name: "rows"; data: Row[] }
  | { name: "message" | "warning"; data: { message: string } };

/** The timestamp of the tab's last write. It counts microseconds, which a number holds exactly. */
const TIMESTAMP_KEY = "rainstorm.timestamp";
const NOT_IN_PREREQUISITE_STATE = "55000";

/**
 * Yields the events of a statement until it has finished. It throws if the statement fails.
 * The statement sees the writes of the tab's earlier statements that have finished.
 */
export async function* follow(sql: string, signal: AbortSignal): AsyncGenerator<StreamEvent> {
  const min_timestamp = Number(sessionStorage.getItem(TIMESTAMP_KEY)) || undefined;
  const response = await send("streams", { body: { sql, strings: true, min_timestamp }, signal });
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let pending = "";
  for (let chunk = await reader?.read(); chunk?.value !== undefined; chunk = await reader?.read()) {
    const frames = (pending + chunk.value).split("\n\n");
    pending = frames.pop() ?? "";
    for (const frame of frames) {
      const [, name, json] = /^event: (\w+)\ndata: (.*)$/s.exec(frame) ?? [];
      if (json === undefined) continue;
      const data: unknown = JSON.parse(json);
      if (name === "end") {
        const { timestamp } = data as { timestamp?: number };
        if (timestamp) sessionStorage.setItem(TIMESTAMP_KEY, String(timestamp));
        return;
      }
      if (name === "error") {
        const { error } = data as { error: ErrorBody };
        if (min_timestamp) forgetIfRefused(min_timestamp, error);
        throw new ApiError(error);
      }
      yield { name, data } as StreamEvent;
    }
  }
  throw new Error("the stream ended early");
}

/**
 * Forgets a timestamp that the cluster has not issued, because it was replaced or restored.
 * The request is not repeated, because its earlier statements may have taken effect.
 */
function forgetIfRefused(timestamp: number, error: ErrorBody): void {
  // Other errors have the same state, but do not name the timestamp.
  if (error.sql_state !== NOT_IN_PREREQUISITE_STATE || !error.message.includes(String(timestamp)))
    return;
  sessionStorage.removeItem(TIMESTAMP_KEY);
  error.hint =
    "this tab's last write went to another cluster, or preceded a restore; the next run does not wait for it";
}
