// The graph of a job: a card for each stage, with a row for each of its operators.

import type { JSX } from "preact";
import type { Stage } from "../../api/types";
import { Graph } from "../../components/graph";
import { bytes, compact, duration, percent, plural } from "../../format";
import { type History, loadOf } from "./history";

/** These match the sizes in the style sheet. */
const CARD = { width: 700, headerHeight: 62, rowHeight: 26 };
/** The share of time from which a stage counts as back-pressured, or an operator as busy. */
const HIGH_SHARE = 0.5;

export function Stages({ history }: { history: History }): JSX.Element {
  const { stages, edges } = history.job;
  if (stages.length === 0)
    return <p class="empty">The job has no tasks under the current leader.</p>;
  return (
    <Graph
      label="Job graph"
      direction="TB"
      nodes={stages.map((stage) => ({
        id: String(stage.id),
        width: CARD.width,
        height: CARD.headerHeight + CARD.rowHeight * stage.operators.length,
        content: <StageCard history={history} stage={stage} />,
      }))}
      edges={edges.map((it) => ({
        from: String(it.from),
        to: String(it.to),
        label: it.partitioning,
      }))}
    />
  );
}

function StageCard({ history, stage }: { history: History; stage: Stage }): JSX.Element {
  const { job } = history;
  const load = loadOf(history, stage);
  const rejected = job.sources.find((it) => it.table === stage.source)?.rejected_rows;
  const marked = (isHigh: boolean): string => (isHigh ? "number high" : "number");
  const nodes = stage.nodes.join(", ");
  return (
    <>
      <div class="card-title">
        <strong>Stage {stage.id}</strong>
        <span class="muted clipped" title={nodes}>
          {plural(stage.tasks, "task")}
          {nodes && ` on ${nodes}`}
        </span>
        <span class={marked((load.backPressured ?? 0) >= HIGH_SHARE)}>
          back-pressured {percent(load.backPressured)}
        </span>
      </div>
      <table aria-label={`Operators of stage ${stage.id}`}>
        <thead>
          <tr>
            <th scope="col">Operator</th>
            {["In/s", "Out/s", "Busy", "Lag", "State", "Late", "Rejected"].map((title) => (
              <th scope="col" class="number">
                {title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {stage.operators.map((operator, index) => {
            const rates = load.operators[index];
            const isSource = index === 0 && stage.source !== null;
            const isSink =
              index === stage.operators.length - 1 && job.edges.every((it) => it.from !== stage.id);
            const table = isSource ? stage.source : isSink ? stage.sink : null;
            const lag =
              operator.watermark_ms === null || job.ended_ms
                ? null
                : job.now_ms - operator.watermark_ms;
            return (
              <tr>
                <th scope="row" class="clipped" title={`${operator.name} ${table ?? ""}`}>
                  {operator.name} <span class="muted">{table}</span>
                </th>
                <td class="number">
                  {compact(isSource ? null : rates && Math.round(rates.input * 10) / 10)}
                </td>
                <td class="number">
                  {compact(isSink ? null : rates && Math.round(rates.output * 10) / 10)}
                </td>
                <td class={marked((rates?.busy ?? 0) >= HIGH_SHARE)}>{percent(rates?.busy)}</td>
                <td class="number">{duration(lag)}</td>
                <td class="number" title={`${bytes(operator.spilled_bytes)} on disk`}>
                  {bytes(operator.state_bytes + operator.spilled_bytes || null)}
                </td>
                <td class={marked(operator.late_rows > 0)}>{compact(operator.late_rows)}</td>
                <td class={marked(isSource && !!rejected)}>
                  {compact(isSource ? rejected : null)}
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </>
  );
}
