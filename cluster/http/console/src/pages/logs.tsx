import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { call } from "../api/client";
import type { LogLine } from "../api/types";
import { Badge, PollFailure } from "../components/parts";
import { Table } from "../components/table";
import { time } from "../format";
import { usePoll } from "../poll";
import { link } from "../route";

const LINES_MAX = 500;
/** A poll repeats this much time, because the clocks of nodes differ. */
const OVERLAP_MS = 10_000;

interface Found {
  lines: LogLine[];
  warnings: string[];
}

function keyOf({ node, number, time_ms }: LogLine): string {
  return `${node} ${time_ms} ${number}`;
}

/** Adds the lines that are newer than the known ones. The newest is first. */
async function search(
  filters: Record<string, string>,
  signal: AbortSignal,
  known: LogLine[] = [],
): Promise<Found> {
  const since_ms = known[0] && Math.min(known[0].time_ms, Date.now()) - OVERLAP_MS;
  const found = await call<Found>("logs", {
    query: { ...filters, ignore_case: true, limit: LINES_MAX, since_ms },
    signal,
  });
  const all = new Map([...known, ...found.lines].map((line) => [keyOf(line), line]));
  const lines = [...all.values()].sort(
    (one, other) => other.time_ms - one.time_ms || other.number - one.number,
  );
  return { ...found, lines: lines.slice(0, LINES_MAX) };
}

export function LogsPage({ parameters }: { parameters: URLSearchParams }): JSX.Element {
  const given = (name: string): string => parameters.get(name) ?? "";
  const filters = {
    pattern: given("pattern"),
    node: given("node"),
    job: given("job"),
    level: given("level") || "info",
  };
  const [follows, setFollows] = useState(true);
  const { data, error } = usePoll<Found>(
    (signal, previous) => search(filters, signal, previous?.lines),
    [],
    { intervalMs: follows ? 1000 : null },
  );
  const submit = (form: HTMLFormElement): void => {
    location.hash = link("logs", Object.fromEntries(new FormData(form)) as Record<string, string>);
  };
  return (
    <>
      <h1>Logs</h1>
      <form
        class="toolbar"
        role="search"
        onSubmit={(event) => {
          event.preventDefault();
          submit(event.currentTarget);
        }}
      >
        <input
          class="spacer"
          name="pattern"
          aria-label="Pattern"
          placeholder="Regular expression"
          defaultValue={filters.pattern}
        />
        <input name="node" aria-label="Node" placeholder="Node" defaultValue={filters.node} />
        <input name="job" aria-label="Job" placeholder="Job" defaultValue={filters.job} />
        <select name="level" aria-label="Lowest level">
          {["error", "warn", "info", "debug"].map((it) => (
            <option selected={it === filters.level}>{it}</option>
          ))}
        </select>
        <button class="primary">Search</button>
        <label>
          <input type="checkbox" checked={follows} onChange={() => setFollows(!follows)} /> Follow
        </label>
      </form>
      <PollFailure error={error} />
      {data?.warnings.map((warning) => (
        <div class="notice warn">{warning}</div>
      ))}
      <div class="panel log">
        <Table
          label="Log lines, newest first"
          rows={data?.lines ?? (error && [])}
          keyOf={keyOf}
          empty="No line matches."
          columns={[
            ["Time (UTC)", (it) => time(it.time_ms, true)],
            ["Node", (it) => it.node],
            ["Level", (it) => <Badge state={it.level} />],
            [
              "Message",
              (it) => (
                <>
                  {it.message}
                  <span class="muted">
                    {Object.entries(it.fields).map(([name, value]) => ` ${name}=${value}`)}
                  </span>
                </>
              ),
              "wrap",
            ],
          ]}
        />
        {data?.lines.length === LINES_MAX && (
          <p class="empty">These are the newest {LINES_MAX} lines.</p>
        )}
      </div>
    </>
  );
}
