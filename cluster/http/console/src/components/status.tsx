// Shows EXPLAIN STATUS where a view or a running query has no rows.

import type { JSX } from "preact";
import { queryAsText } from "../api/client";
import { usePoll } from "../poll";

/** `subject` is the SQL that follows EXPLAIN STATUS. */
export function NoRows({ subject }: { subject: string }): JSX.Element {
  const { data } = usePoll(
    (signal) => queryAsText(`EXPLAIN STATUS ${subject}`, signal),
    [subject],
    { intervalMs: 2000 },
  );
  if (!data) return <p class="empty">No rows.</p>;
  return (
    <ul class="empty status" aria-label="Why there are no rows">
      {data.rows.map(([line]) => (
        <li>{line}</li>
      ))}
    </ul>
  );
}

export function isAboutLateRows(warning: string): boolean {
  return /\blacks .*\blate row/.test(warning);
}
