// The page of a table, a view or a sink.

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type Relation, type Status, loadRelations, target } from "../../api/catalog";
import { type ApiError, OWN_DIALECT, query, toApiError } from "../../api/client";
import type { Session } from "../../api/types";
import { Badge, Failure, Figures, Panel, PollFailure } from "../../components/parts";
import { isAboutLateRows } from "../../components/status";
import { Table } from "../../components/table";
import { duration, identifier } from "../../format";
import { usePoll } from "../../poll";
import { link } from "../../route";
import { useIsVisible } from "../../visible";
import { Dependencies } from "../graph/cards";
import { Outcome } from "../sql/outcome";
import { useRunner } from "../sql/run";
import { Messages } from "./messages";
import { Definition, SkippedRows, buildProgress, kindOf } from "./parts";

export function RelationPage({ name, session }: { name: string; session: Session }): JSX.Element {
  const { data: relations, error } = usePoll(loadRelations, []);
  const relation = relations?.find((it) => it.name === name);
  const [failure, setFailure] = useState<ApiError>();
  const [isAsked, setIsAsked] = useState(false);
  const text = `SELECT * FROM ${identifier(name)} LIMIT 100`;
  return (
    <>
      <div class="toolbar">
        <h1>
          <a href={link("tables")}>Tables</a> / {name}
        </h1>
        {relation && <span class="muted">{kindOf(relation)}</span>}
        {relation?.status && <Badge state={relation.status.state} />}
        <span class="spacer" />
        {relation && relation.kind !== "sink" && <a href={link("sql", { text })}>Query</a>}
        {relation?.kind === "table" && (
          <button aria-pressed={isAsked} onClick={() => setIsAsked(!isAsked)}>
            Watch
          </button>
        )}
        {relation?.status && mayAlter(session, relation) && (
          <SuspendButton relation={relation} onOutcome={setFailure} />
        )}
      </div>
      <PollFailure error={error} />
      <Failure error={failure} />
      {relations && !relation && <p class="panel empty">There is no table, view or sink {name}.</p>}
      {relations && relation && (
        <>
          {relation.comment && <span class="muted">{relation.comment}</span>}
          {relation.status && <StatusFigures name={name} status={relation.status} />}
          <div class="columns wide-first">
            {(isAsked || relation.kind === "materialized view") && <Watch relation={relation} />}
            <div class="stack">
              <Definition relation={relation} />
              {relation.kind !== "sink" && <Columns name={name} />}
            </div>
          </div>
          {relation.status && <Messages name={name} />}
          <Dependencies relations={relations} name={name} role={session.role} />
        </>
      )}
    </>
  );
}

/** The server decides. A writer gets the button too, because it may belong to the owning role. */
function mayAlter({ user, role }: Session, { owner }: Relation): boolean {
  return role === "admin" || role === "writer" || (user !== null && owner === user);
}

function SuspendButton(props: {
  relation: Relation;
  onOutcome: (error?: ApiError) => void;
}): JSX.Element {
  const { relation, onOutcome } = props;
  const [isWaiting, setIsWaiting] = useState(false);
  const action = relation.status?.state === "suspended" ? "Resume" : "Suspend";
  const alter = (): void => {
    setIsWaiting(true);
    onOutcome();
    query(`ALTER ${target(relation)} ${action.toUpperCase()}`)
      .catch((error: unknown) => onOutcome(toApiError(error)))
      .finally(() => setIsWaiting(false));
  };
  return (
    <button disabled={isWaiting} onClick={alter}>
      {action}
    </button>
  );
}

function StatusFigures({ name, status }: { name: string; status: Status }): JSX.Element {
  const { lag_ms, freshness_ms, job_id: id, error } = status;
  const progress = buildProgress(status);
  const skipped = Boolean(status.error_count) && <SkippedRows name={name} status={status} />;
  const figures = {
    ...(progress && { Build: progress }),
    ...(skipped && { Errors: skipped }),
    "Behind by": duration(lag_ms),
    ...(freshness_ms !== undefined && { Freshness: duration(freshness_ms) }),
    ...(id && { Job: <a href={link("jobs", { id })}>{id}</a> }),
  };
  return (
    <>
      {error && <div class="notice bad">{error}</div>}
      <Figures figures={figures} />
    </>
  );
}

/** Subscribes to a relation while the tab is shown. */
function Watch({ relation: { name, status } }: { relation: Relation }): JSX.Element {
  const { run, start, stop } = useRunner();
  const isVisible = useIsVisible();
  const isBuilding = status?.state === "building";
  const watch = (): void => void start(`SUBSCRIBE ${identifier(name)}`, { settings: OWN_DIALECT });
  useEffect(() => {
    if (isVisible) watch();
    return stop;
  }, [isVisible, isBuilding]);
  // Other warnings are about the view's state. The page has that, and they would outlast it.
  const shown =
    run && status ? { ...run, notes: run.notes.filter((note) => isAboutLateRows(note.text)) } : run;
  return (
    <div class="stack">
      {shown && (
        <Outcome run={shown} fileName={name} watched={status ? identifier(name) : undefined} />
      )}
      {run?.state === "failed" && <button onClick={watch}>Watch again</button>}
    </div>
  );
}

function Columns({ name }: { name: string }): JSX.Element {
  type Column = { name: string; type: string; null: "TRUE" | "FALSE"; key: string };
  const { data, error } = usePoll(
    (signal) => query<Column>(`DESCRIBE ${identifier(name)}`, { signal }),
    [name],
    { intervalMs: 5000 },
  );
  return (
    <Panel title="Columns">
      <PollFailure error={error} />
      <Table
        label="Columns"
        rows={data}
        empty=""
        columns={[
          ["Column", (it) => it.name],
          ["Type", (it) => it.type],
          ["Nullable", (it) => (it.null === "TRUE" ? "yes" : "no")],
          ["Key", (it) => (it.key ? "primary" : "")],
        ]}
      />
    </Panel>
  );
}
