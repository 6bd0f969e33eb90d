// Parts that name or describe a table, a view or a sink.

import type { JSX } from "preact";
import { type Relation, loadDefinition } from "../../api/catalog";
import { Panel, PollFailure } from "../../components/parts";
import { usePoll } from "../../poll";
import { link } from "../../route";
import { Highlighted } from "../sql/highlighted";

export function kindOf({ kind, connector }: Relation): string {
  return connector ? `${connector} ${kind}` : kind;
}

export function RelationLink({ name }: { name: string }): JSX.Element {
  return (
    <a class="clipped" href={link("tables", { name })}>
      {name}
    </a>
  );
}

export function Definition(props: { relation: Relation; note?: JSX.Element }): JSX.Element {
  const { relation, note } = props;
  const { data, error } = usePoll((signal) => loadDefinition(relation, signal), [relation.name], {
    intervalMs: 5000,
  });
  return (
    <Panel title="SQL" note={note}>
      {error?.body.code === "permission_denied" ? (
        <p class="empty">{error.message}</p>
      ) : (
        <PollFailure error={error} />
      )}
      {data && <Highlighted sql={data} />}
    </Panel>
  );
}
