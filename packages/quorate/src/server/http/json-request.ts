/** Validates the JSON body of an HTTP request. */
import { z } from "zod";

export function parseRequest<Request>(schema: z.ZodType<Request>, body: string): { request: Request } | { problem: string } {
  let value: unknown;
  try {
    value = JSON.parse(body);
  } catch {
    return { problem: "the request is not JSON" };
  }
  const parsed = schema.safeParse(value);
  if (parsed.success) return { request: parsed.data };
  return { problem: `invalid request: ${z.prettifyError(parsed.error).replaceAll(/\s*\n\s*/g, " ")}` };
}
