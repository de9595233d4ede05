/** The library's advice, as the commands print it. */
import { expect, test } from "vitest";
import { withCommands } from "../../src/cli/output/advice.js";

test.each([
  [
    'host.membership.remove("d", { force: ["order/1", "it\'s \\"$x\\""] })',
    `quorate member remove d --force-group order/1 --force-group 'it'\\''s "$x"'`,
  ],
  ['host.membership.remove("d")', "quorate member remove d"],
  ["host.membership.cancel()", "quorate member cancel"],
  ['host.rebuildReplica("a b", "c")', "quorate group rebuild 'a b' c"],
  ['quorate status --group "$&"', "quorate status --group '$&'"],
])("%s becomes a complete command", (call, command) => {
  expect(withCommands(`use ${call}: now`, "my data")).toBe(`use ${command} --data 'my data': now`);
});

test("other text stays as it is", () => {
  const text = 'the group "host" has failed: remove("d") threw \\x';
  expect(withCommands(text, "data")).toBe(text);
});
