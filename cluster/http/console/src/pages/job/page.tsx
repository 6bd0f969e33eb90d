import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { type ApiError, call, toApiError } from "../../api/client";
import type { JobDetails, Session, Source } from "../../api/types";
import { MILLISECONDS } from "../../components/axis";
import { Chart } from "../../components/chart";
import { Badge, Failure, Figures, Panel, PollFailure } from "../../components/parts";
import { Table } from "../../components/table";
import { bytes, count, duration, time } from "../../format";
import { usePoll } from "../../poll";
import { link } from "../../route";
import { type History, extend } from "./history";
import { JobSql } from "./sql";
import { Stages } from "./stages";
import { Subtasks } from "./subtasks";

/** The lag from which the split that holds back a watermark is pointed out. */
const NOTABLE_LAG_MS = 15_000;
const CHECKPOINTS_LISTED = 5;

export function JobPage({ id, role }: { id: string; role: Session["role"] }): JSX.Element {
  const path = `jobs/${encodeURIComponent(id)}`;
  const { data: history, error } = usePoll<History>(
    async (signal, previous) => extend(previous, await call(path, { signal })),
    [id],
    { intervalMs: 500 },
  );
  const [outcome, setOutcome] = useState<{ text?: string; error?: ApiError }>({});
  const act = (action: string): void => {
    setOutcome({ text: "Waiting for the job…" });
    call<{ path?: string }>(`${path}/${action}`, { body: {} }).then(
      (reply) => setOutcome({ text: reply.path && `Savepoint ${reply.path}` }),
      (it: unknown) => setOutcome({ error: toApiError(it) }),
    );
  };
  const job = history?.job;
  return (
    <>
      <div class="toolbar">
        <h1>
          <a href={link("jobs")}>Jobs</a> / {id}
        </h1>
        {job && <Badge state={job.state} />}
        <span class="spacer" />
        {role === "admin" && <a href={link("logs", { job: id })}>Log</a>}
        {role !== "reader" && job?.ended_ms === null && (
          <>
            <button onClick={() => act("savepoints")}>Take savepoint</button>
            <button onClick={() => confirm(`Cancel job ${id}?`) && act("cancel")}>
              Cancel job
            </button>
          </>
        )}
      </div>
      <PollFailure error={error} />
      <Failure error={outcome.error} />
      {outcome.text && (
        <div class="notice" role="status">
          {outcome.text}
        </div>
      )}
      {history && <Details history={history} />}
    </>
  );
}

function Details({ history }: { history: History }): JSX.Element {
  const { job, rates } = history;
  const figures = {
    "Rows in": count(job.rows_in),
    "Rows out": count(job.rows_out),
    "Late rows": count(job.late_rows),
    Checkpoint: count(job.checkpoint),
    Restarts: count(job.restarts),
    [job.ended_ms === null ? "Running for" : "Ran for"]: duration(
      (job.ended_ms ?? job.now_ms) - job.started_ms,
    ),
  };
  const series = [
    { name: "read", values: rates.map((it) => Math.round(it.input)) },
    { name: "written", values: rates.map((it) => Math.round(it.output)) },
  ];
  return (
    <>
      {job.error && <div class="notice bad">{job.error}</div>}
      {job.late_rows > 0 && (
        <div class="notice warn">
          The result lacks {count(job.late_rows)} late {job.late_rows === 1 ? "row" : "rows"}. To
          accept such rows, delay the WATERMARK or add ALLOW LATENESS to the query.
        </div>
      )}
      {job.sources.map((source) => (
        <HeldWatermark job={job} source={source} />
      ))}
      <Figures figures={figures} />
      <div class="columns wide-first">
        <div class="stack">
          <Panel title="Operators" note="Lag is the clock minus the watermark">
            <Stages history={history} />
          </Panel>
          <Subtasks history={history} />
          <Sources job={job} />
        </div>
        <div class="stack">
          <JobSql job={job} />
          <Panel title="Rows per second" note="since this page was opened">
            <Chart
              label="Rows per second"
              height={170}
              data={{ x: { kind: "time", values: rates.map((it) => it.time_ms) }, series }}
            />
          </Panel>
          <Checkpoints history={history} />
          <Restarts job={job} />
        </div>
      </div>
    </>
  );
}

/** Explains why the windows over a table do not fire, if its watermark is far behind. */
function HeldWatermark({ job, source }: { job: JobDetails; source: Source }): JSX.Element | null {
  if (!source.watermark || job.state !== "running") return null;
  const { held_by, advanced_by } = source.watermark;
  const { split, watermark_ms: at = null } = held_by ?? advanced_by ?? {};
  if (at !== null && job.now_ms - at < NOTABLE_LAG_MS) return null;
  const place =
    at === null
      ? "has had no rows yet"
      : `is at ${time(at)}, ${duration(job.now_ms - at)} behind the clock`;
  return (
    <div class="notice warn">
      The watermark of table <code>{source.table}</code>{" "}
      {held_by ? (
        <>
          is held back by the split <code>{split}</code>, which {place}. A window fires when every
          split has passed its end, or is idle (<code>scan.watermark.idle-timeout</code>).
        </>
      ) : (
        <>
          {at === null ? "has not advanced since the job last started" : place}. No split holds it
          back, so open windows wait for later rows.
          {split && (
            <>
              {" "}
              It was last advanced by <code>{split}</code>.
            </>
          )}
        </>
      )}
    </div>
  );
}

function Sources({ job }: { job: JobDetails }): JSX.Element {
  return (
    <Panel title="Sources">
      <Table
        label="Sources"
        rows={job.sources}
        empty="The job has read nothing yet."
        columns={[
          ["Table", (it) => it.table],
          ["Accepted", (it) => count(it.accepted_rows), "number"],
          ["Rejected", (it) => count(it.rejected_rows), "number"],
          ["Unread", (it) => count(it.lag_records), "number"],
          [
            "Watermark (UTC)",
            (it) => time((it.watermark?.held_by ?? it.watermark?.advanced_by)?.watermark_ms),
          ],
          ["Slowest split", (it) => it.watermark?.held_by?.split ?? "–", "wrap"],
        ]}
      />
    </Panel>
  );
}

function Restarts({ job }: { job: JobDetails }): JSX.Element {
  return (
    <Panel
      title="Restarts"
      note={job.restarts > job.recent_restarts.length && `the last ${job.recent_restarts.length}`}
    >
      <Table
        label="Restarts"
        rows={job.recent_restarts}
        empty="The job has not restarted."
        columns={[
          ["Time (UTC)", (it) => time(it.time_ms)],
          ["Cause", (it) => it.cause, "wrap"],
        ]}
      />
    </Panel>
  );
}

function Checkpoints({ history: { checkpoints } }: { history: History }): JSX.Element {
  const committed = checkpoints.filter((it) => it.state === "committed");
  const x = { kind: "time" as const, values: committed.map((it) => it.triggered_ms) };
  const series = [{ name: "duration in ms", values: committed.map((it) => it.duration_ms) }];
  return (
    <Panel title="Checkpoints">
      {committed.length > 1 && (
        <Chart
          label="Duration of checkpoints"
          height={150}
          data={{ x, series }}
          unit={MILLISECONDS}
        />
      )}
      <Table
        label="Checkpoints"
        rows={checkpoints
          .filter((it, index) => it.error || index >= checkpoints.length - CHECKPOINTS_LISTED)
          .reverse()}
        empty="The job has taken no checkpoint."
        columns={[
          ["Number", (it) => count(it.number), "number"],
          [
            "State",
            (it) => (
              <>
                <Badge state={it.state} /> {it.error}
              </>
            ),
            "wrap",
          ],
          ["Began (UTC)", (it) => time(it.triggered_ms).slice(11)],
          ["Took", (it) => duration(it.state === "committed" ? it.duration_ms : null), "number"],
          ["Size", (it) => bytes(it.state === "committed" ? it.state_bytes : null), "number"],
        ]}
      />
    </Panel>
  );
}
