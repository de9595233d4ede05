import { expect, test } from "vitest";
import { foldNotes } from "../../src/cli/parsing/help-notes.js";

test("paragraphs are rewrapped, and text to copy is left unchanged", () => {
  const text = "\nOne two three\nfour five:\n  quorate put a long line that is copied\n  quorate get a\n\nSix.\n";
  expect(foldNotes(text, 16)).toBe(
    "\nOne two three\nfour five:\n  quorate put a long line that is copied\n  quorate get a\n\nSix.\n",
  );
  expect(foldNotes(text, 40).split("\n")[1]).toBe("One two three four five:");
});
