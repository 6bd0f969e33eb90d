// The errors and warnings of materialized views, sinks and sources.

import type { JSX } from "preact";
import { type Pipeline, loadPipelines } from "../../api/catalog";
import { Badge, Panel, PollFailure } from "../../components/parts";
import { Table } from "../../components/table";
import { usePoll } from "../../poll";
import { RelationLink } from "./parts";

interface Message {
  pipeline: Pipeline;
  level: "error" | "earlier error" | "warning";
  time: string | null;
  text: string;
}

/** Returns the errors of a pipeline, and then its warnings, newest first. */
function messagesOf(pipeline: Pipeline): Message[] {
  const { error, last_error, last_error_at, warnings } = pipeline;
  const isCurrent = last_error !== null && error?.includes(last_error) === true;
  const messages: Message[] = [];
  if (error) {
    messages.push({
      pipeline,
      level: "error",
      time: isCurrent ? last_error_at : null,
      text: error,
    });
  }
  if (last_error && !isCurrent) {
    messages.push({ pipeline, level: "earlier error", time: last_error_at, text: last_error });
  }
  for (const { ts, message } of [...warnings].reverse()) {
    messages.push({ pipeline, level: "warning", time: ts, text: message });
  }
  return messages;
}

/** Lists the messages of the view or sink with this name, or else of all pipelines. */
export function Messages({ name }: { name?: string }): JSX.Element {
  const { data, error } = usePoll(loadPipelines, []);
  const messages = (data ?? [])
    .filter(
      (pipeline) => name === undefined || (pipeline.name === name && pipeline.kind !== "source"),
    )
    .flatMap(messagesOf);
  if (messages.length === 0) return <PollFailure error={error} />;
  return (
    <Panel title="Errors and warnings">
      <Table
        label="Errors and warnings"
        rows={messages}
        empty=""
        columns={[
          [
            "Name",
            ({ pipeline }) =>
              pipeline.kind === "source" ? pipeline.name : <RelationLink name={pipeline.name} />,
          ],
          ["Kind", ({ pipeline }) => pipeline.kind],
          ["Level", ({ level }) => <Badge state={level} />],
          ["Time (UTC)", ({ time }) => time?.replace("T", " ").slice(0, 19)],
          ["Message", ({ text }) => text, "wrap"],
        ]}
      />
    </Panel>
  );
}
