import { useMemo } from "preact/hooks";
import type { KeyVersion } from "../api.js";
import { formatValue } from "../format.js";

export function Value({ version: { value } }: { readonly version: KeyVersion }) {
  // The page renders at every poll, and a value can have a million characters.
  const text = useMemo(() => formatValue(value, true), [value]);
  if (value.size === 0) return <p class="value muted">The value is empty.</p>;
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard must be able to scroll a long value.
    <pre class="value mono" tabIndex={0}>
      {text}
    </pre>
  );
}
