// A chart of lines or bars that follows its data, its width and the theme.

import type { JSX } from "preact";
import { useContext, useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { bytes, compact, count, time } from "../format";
import { CurrentTheme, color } from "../theme";

export interface ChartData {
  /** Ascending numbers or Unix times in milliseconds, or the labels of bars. */
  x: { kind: "time" | "number"; values: number[] } | { kind: "label"; values: string[] };
  series: { name: string; values: (number | null)[] }[];
}

const POWERS_OF_TWO = Array.from({ length: 50 }, (_, exponent) => 2 ** exponent);

interface Props {
  label: string;
  data: ChartData;
  height: number;
  format?: (value: number) => string;
}

export function Chart(props: Props): JSX.Element {
  const { label, data, height } = props;
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const latest = useRef(props);
  latest.current = props;
  const shape = JSON.stringify([
    data.x.kind,
    data.series.map((it) => it.name),
    useContext(CurrentTheme),
  ]);
  useEffect(() => {
    const parent = element.current;
    if (!parent) return;
    const chart = new uPlot(
      options(parent, () => latest.current),
      aligned(latest.current.data),
      parent,
    );
    const observer = new ResizeObserver(() => chart.setSize({ width: parent.clientWidth, height }));
    observer.observe(parent);
    plot.current = chart;
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, [shape]);
  useEffect(() => plot.current?.setData(aligned(data)), [data]);
  return <div class="chart" ref={element} role="img" aria-label={label} />;
}

function aligned({ x, series }: ChartData): uPlot.AlignedData {
  const positions = x.kind === "label" ? x.values.map((_, index) => index) : x.values;
  return [positions, ...series.map((it) => it.values)];
}

function options(parent: HTMLElement, latest: () => Props): uPlot.Options {
  const { data, height, format = compact } = latest();
  const { kind } = data.x;
  const variable = (name: string): string => getComputedStyle(parent).getPropertyValue(name);
  const grid = { stroke: variable("--border"), width: 1 };
  const axis = { stroke: variable("--muted"), grid, ticks: grid };
  const name = (x: number | null): string => {
    if (x === null) return "";
    return kind === "time"
      ? time(x)
      : String(kind === "label" ? (latest().data.x.values[x] ?? "") : x);
  };
  const xAxis: Record<typeof kind, uPlot.Axis> = {
    label: {
      incrs: [1, 2, 5, 10, 20, 50, 100, 1000],
      values: (_, splits) => splits.map(name),
      grid: { show: false },
    },
    time: {
      space: 90,
      values: (_, splits, _axis, _space, step) => splits.map((it) => timeLabel(it, step)),
    },
    number: {},
  };
  return {
    width: parent.clientWidth,
    height,
    ms: 1,
    padding: [10, 28, 0, 0],
    tzDate: (ms) => uPlot.tzDate(new Date(ms), "Etc/UTC"),
    cursor: { drag: { x: false }, points: { show: kind === "label" ? false : undefined } },
    scales: {
      x: {
        time: kind === "time",
        ...(kind === "label" && { range: () => [-0.5, latest().data.x.values.length - 0.5] }),
      },
      y: {
        range: (_, min, max) => [
          Math.min(min * 1.1, 0),
          Math.max(max * 1.1, min < 0 ? 0 : 1e-9) || 0,
        ],
      },
    },
    axes: [
      { ...axis, size: 34, ...xAxis[kind] },
      {
        ...axis,
        size: 80,
        ...(format === bytes && { incrs: POWERS_OF_TWO }),
        values: (_, splits) => splits.map((it) => format(it)),
      },
    ],
    series: [
      { label: kind === "time" ? "UTC" : "x", value: (_, x) => name(x) },
      ...data.series.map((it, index): uPlot.Series => ({
        label: it.name,
        stroke: color(index),
        width: 2,
        spanGaps: true,
        value: (_, y: number | null) => (y === null ? "" : (latest().format ?? count)(y)),
        ...(kind === "label" && bars(index, data.series.length)),
      })),
    ],
  };
}

function timeLabel(ms: number, step: number): string {
  const [date = "", clock = ""] = time(ms, step < 1000).split(" ");
  return step >= 86_400_000 ? date : clock;
}

/** Draws a series as one of `count` bars that stand side by side. */
function bars(index: number, count: number): uPlot.Series {
  const width = 0.8 / count;
  const each = (chart: uPlot, value: (x: number) => number): number[] =>
    Array.from(chart.data[0], value);
  const paths = uPlot.paths.bars?.({
    disp: {
      x0: { unit: 1, values: (chart) => each(chart, (x) => x - 0.4 + index * width) },
      size: { unit: 1, values: (chart) => each(chart, () => width) },
    },
  });
  return { paths, fill: color(index), width: 0, points: { show: false } };
}
