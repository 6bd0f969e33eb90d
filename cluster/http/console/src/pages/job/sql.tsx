// The SQL of a job: its script, or the definition of the view or the sink that it maintains.

import type { JSX } from "preact";
import { loadRelations } from "../../api/catalog";
import type { JobDetails } from "../../api/types";
import { Panel } from "../../components/parts";
import { usePoll } from "../../poll";
import { Highlighted } from "../sql/highlighted";
import { Definition, RelationLink } from "../tables/parts";

export function JobSql({ job }: { job: JobDetails }): JSX.Element {
  const { data: relations, error } = usePoll(loadRelations, [], { intervalMs: 10_000 });
  const relation = relations?.find((it) => it.status?.job_id === job.id);
  if (relation) {
    const note = (
      <>
        of the {relation.kind} <RelationLink name={relation.name} />
      </>
    );
    return <Definition relation={relation} note={note} />;
  }
  return (
    <Panel title="SQL">
      {!relations && !error ? (
        <p class="empty">Loading…</p>
      ) : job.sql ? (
        <Highlighted sql={job.sql} />
      ) : (
        <p class="empty">
          Only a submitted job keeps its SQL, and only its owner and the admins see it.
        </p>
      )}
    </Panel>
  );
}
