import type { KeyVersion } from "../api.js";
import { formatValue } from "../format.js";

export function Value({ version: { value } }: { readonly version: KeyVersion }) {
  if (value.size === 0) return <p class="value muted">The value is empty.</p>;
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard must be able to scroll a long value.
    <pre class="value mono" tabIndex={0}>
      {formatValue(value, true)}
    </pre>
  );
}
