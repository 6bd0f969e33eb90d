// Follows a statement by its server-sent events. EventSource can send neither a body nor a token.

import { ApiError, send } from "./client";
import type { Announcement, ErrorBody, Row } from "./types";

export type StreamEvent =
  | { name: "columns"; data: Announcement }
  | { name: "rows"; data: Row[] }
  | { name: "message" | "warning"; data: { message: string } };

/** Yields the events of a statement until it has finished. It throws if the statement fails. */
export async function* follow(sql: string, signal: AbortSignal): AsyncGenerator<StreamEvent> {
  const response = await send("streams", { body: { sql, strings: true }, signal });
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let pending = "";
  for (let chunk = await reader?.read(); chunk?.value !== undefined; chunk = await reader?.read()) {
    const frames = (pending + chunk.value).split("\n\n");
    pending = frames.pop() ?? "";
    for (const frame of frames) {
      const [, name, json] = /^event: (\w+)\ndata: (.*)$/s.exec(frame) ?? [];
      if (name === "end") return;
      if (json === undefined) continue;
      const data: unknown = JSON.parse(json);
      if (name === "error") throw new ApiError((data as { error: ErrorBody }).error);
      yield { name, data } as StreamEvent;
    }
  }
  throw new Error("the stream ended early");
}
