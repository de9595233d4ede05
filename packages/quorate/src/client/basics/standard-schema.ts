/** Standard Schema (https://standardschema.dev), the interface that Zod, Valibot, ArkType and other validators share. */

/** A schema of any library that implements version 1 of Standard Schema. Only the part that `json` uses is declared. */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly version: 1;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type SchemaResult<Output> = { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

/** One reason why a schema rejected a value. */
export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

const MAX_DESCRIBED_ISSUES = 5;

/** A schema may be a function, as in ArkType. */
export function isStandardSchema(value: unknown): value is StandardSchema {
  return typeof (value as Partial<StandardSchema> | null | undefined)?.["~standard"]?.validate === "function";
}

/** As in `users[0].name: expected a string`. */
export function describeIssues(issues: readonly SchemaIssue[]): string {
  const described = Array.from(issues)
    .slice(0, MAX_DESCRIBED_ISSUES)
    .map(({ message, path = [] }) => (path.length === 0 ? message : `${describePath(path)}: ${message}`));
  if (issues.length > described.length) described.push(`and ${issues.length - described.length} more`);
  return described.join("; ");
}

function describePath(path: NonNullable<SchemaIssue["path"]>): string {
  const steps = Array.from(path, (step) => {
    const key = typeof step === "object" ? step.key : step;
    if (typeof key !== "string" || /^\d+$/.test(key)) return `[${String(key)}]`;
    return /^[\p{L}_$][\p{L}\d_$]*$/u.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`;
  });
  return steps.join("").replace(/^\./, "");
}
