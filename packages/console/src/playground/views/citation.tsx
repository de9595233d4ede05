import { RULES, type RuleId, SOURCE_ROOT } from "../model/rules.js";

/** A rule, where it is published, and the code that implements it. */
export function Citation({ rule }: { readonly rule: RuleId }) {
  const { reference, text, file, symbol } = RULES[rule];
  return (
    <div class="citation">
      <p>
        <b>{reference}.</b> {text}
      </p>
      <p class="mono">
        {`${SOURCE_ROOT}${file}`.split(/(?<=\/)/).map((part) => (
          <span key={part}>{part}</span>
        ))}{" "}
        <b>{symbol}</b>
      </p>
    </div>
  );
}
