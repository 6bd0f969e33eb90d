import type { JSX } from "preact";
import { call } from "../api/client";
import type { Job } from "../api/types";
import { Badge, PollFailure } from "../components/parts";
import { Table } from "../components/table";
import { compact, count, time } from "../format";
import { usePoll } from "../poll";
import { link } from "../route";

interface Listing {
  at: number;
  jobs: (Job & { rate: number | null })[];
}

async function load(signal: AbortSignal, previous?: Listing): Promise<Listing> {
  const { jobs } = await call<{ jobs: Job[] }>("jobs", { signal });
  const at = performance.now();
  const rateOf = (job: Job): number | null => {
    const before = previous?.jobs.find(
      (it) => it.id === job.id && it.started_ms === job.started_ms,
    );
    if (!previous || !before || job.state !== "running") return null;
    return Math.round((Math.max(job.rows_in - before.rows_in, 0) * 1000) / (at - previous.at));
  };
  const rated = jobs.map((job) => ({ ...job, rate: rateOf(job) }));
  return {
    at,
    jobs: rated.sort(
      (one, other) => Number(one.ended_ms !== null) - Number(other.ended_ms !== null),
    ),
  };
}

export function JobsPage(): JSX.Element {
  const { data, error } = usePoll(load, [], { intervalMs: 800 });
  return (
    <>
      <h1>Jobs</h1>
      <PollFailure error={error} />
      <div class="panel">
        <Table
          label="Jobs"
          rows={data?.jobs}
          keyOf={(job) => `${job.id} ${job.started_ms}`}
          empty="There are no jobs. An INSERT, a materialized view or an unbounded query starts one."
          columns={[
            ["Job", (job) => <a href={link("jobs", { id: job.id })}>{job.id}</a>],
            ["State", (job) => <Badge state={job.state} />],
            ["User", (job) => job.user],
            ["Started (UTC)", (job) => time(job.started_ms)],
            ["Rows/s", (job) => compact(job.rate), "number"],
            ["Rows in", (job) => count(job.rows_in), "number"],
            ["Rows out", (job) => count(job.rows_out), "number"],
            ["Checkpoint", (job) => count(job.checkpoint), "number"],
            ["Restarts", (job) => count(job.restarts), "number"],
            ["Error", (job) => job.error, "wrap"],
          ]}
        />
      </div>
    </>
  );
}
