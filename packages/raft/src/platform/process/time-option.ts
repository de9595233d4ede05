/** The rule for the option `now` of the test tools. The runtime's own rules cannot use `Date`. */
import { types } from "node:util";
import type { OptionRule } from "../../runtime/api/option-rules.js";

export const TIME: OptionRule = {
  values: "a Date, an ISO 8601 string or milliseconds, from 1970 onward",
  accepts: (value) =>
    (typeof value === "string" || typeof value === "number" || types.isDate(value)) && new Date(value).getTime() >= 0,
};
