// The light and dark themes. The system's choice applies until the user makes one.

import { createContext } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";

export type Theme = "light" | "dark";

const KEY = "rainstorm.theme";
/** The colors of series and nodes. They are legible in both themes. */
const PALETTE = [
  "#3b82f6",
  "#f59e0b",
  "#10b981",
  "#ec4899",
  "#8b5cf6",
  "#06b6d4",
  "#ef4444",
  "#84a31a",
];

/** Lets what is drawn on a canvas follow the theme. */
export const CurrentTheme = createContext<Theme>("light");

export function color(index: number): string {
  return PALETTE[index] ?? `hsl(${(index * 137) % 360} 55% 55%)`;
}

export function useTheme(): [Theme, () => void] {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const [theme, setTheme] = useState((localStorage.getItem(KEY) ?? system) as Theme);
  useLayoutEffect(() => {
    document.documentElement.dataset.theme = theme;
  }, [theme]);
  const toggle = (): void => {
    const other = theme === "dark" ? "light" : "dark";
    localStorage.setItem(KEY, other);
    setTheme(other);
  };
  return [theme, toggle];
}
