/** Identifies the code that is reading a property. */

/** Returns "file:line:column" for the code that has called `callee`, a running getter or proxy trap. It takes a few microseconds. */
export function siteOfCaller(callee: (...args: never[]) => unknown): string {
  const { prepareStackTrace, stackTraceLimit } = Error as { prepareStackTrace?: unknown; stackTraceLimit?: unknown };
  // Unlike an assignment, this does not throw in a process that has frozen its built-ins.
  Reflect.set(Error, "stackTraceLimit", 1);
  Reflect.set(
    Error,
    "prepareStackTrace",
    (_: Error, [site]: NodeJS.CallSite[]) => `${site?.getFileName()}:${site?.getLineNumber()}:${site?.getColumnNumber()}`,
  );
  try {
    const trace = { stack: "" };
    Error.captureStackTrace(trace, callee);
    return trace.stack;
  } finally {
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
    Reflect.set(Error, "prepareStackTrace", prepareStackTrace);
  }
}

export function isLibrary(site: string): boolean {
  // With frozen built-ins, a site is a whole stack trace, which also names our own files.
  return !site.includes("\n") && /^node:|[\\/]node_modules[\\/]/.test(site);
}
