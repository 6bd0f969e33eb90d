/** Gives the test an empty sessionStorage and localStorage, and returns a reader of their text. */
export function mockStorage() {
  const maps = ["sessionStorage", "localStorage"].map((name) => {
    const map = new Map();
    const value = {
      getItem: (key) => map.get(key) ?? null,
      setItem: (key, text) => map.set(key, text),
      removeItem: (key) => map.delete(key),
    };
    Object.defineProperty(globalThis, name, { value, configurable: true });
    return map;
  });
  return () => maps.flatMap((map) => [...map.values()]).join("\n");
}
