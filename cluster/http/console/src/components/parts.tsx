// Small parts that every page uses.

import type { ComponentChildren, JSX } from "preact";
import type { ApiError } from "../api/client";

const TONES: Record<string, string> = Object.fromEntries(
  Object.entries({
    good: "running alive active committed leader",
    bad: "failed dead down gone unreachable error",
    warn: "suspended stale suspect restarting restoring scheduling cancelling building rebuilding leaving warn",
  }).flatMap(([tone, states]) => states.split(" ").map((state) => [state, tone])),
);

export function Badge({ state }: { state: string }): JSX.Element {
  return <span class={`badge ${TONES[state] ?? ""}`}>{state}</span>;
}

export function Panel(props: {
  title: string;
  note?: ComponentChildren;
  children: ComponentChildren;
}): JSX.Element {
  return (
    <section class="panel" aria-label={props.title}>
      <div class="panel-title">
        <h2>{props.title}</h2>
        <span class="muted">{props.note}</span>
      </div>
      {props.children}
    </section>
  );
}

export function Failure({
  error,
  children,
}: {
  error?: ApiError;
  children?: ComponentChildren;
}): JSX.Element | null {
  if (!error) return null;
  const { message, detail, hint, line, column } = error.body;
  return (
    <div class="notice bad" role="alert">
      <strong>{message}</strong>
      {line && column && (
        <span>
          {" "}
          (line {line}, column {column})
        </span>
      )}
      {detail && <div>{detail}</div>}
      {hint && <div>Hint: {hint}</div>}
      {children}
    </div>
  );
}

/** Shows the error of a poll, unless the banner about the connection does. */
export function PollFailure({ error }: { error?: ApiError }): JSX.Element {
  return <Failure error={error?.body.code === "disconnected" ? undefined : error} />;
}
