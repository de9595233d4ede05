/**
 * Implements `quorate help member add`. Commander's built-in help command would print the general help for an unknown command.
 */
import type { Command } from "commander";

/** Adds a `help` subcommand to every command that has subcommands. Call it after all commands are defined. */
export function addHelpCommands(command: Command): void {
  if (command.commands.length === 0) return;
  for (const each of command.commands) addHelpCommands(each);
  command
    .helpCommand(false)
    .command("help [command...]")
    .description("print help for a command")
    .action((names: readonly string[]) => commandAt(command, names).help());
}

function commandAt(top: Command, names: readonly string[]): Command {
  let command = top;
  for (const name of names) {
    const { commands } = command;
    const next = commands.find((each) => each.name() === name || each.aliases().includes(name));
    if (next === undefined) {
      const there =
        commands.length === 0 ? "it has no commands" : `the commands are ${commands.map((each) => each.name()).join(", ")}`;
      return command.error(`error: unknown command '${name}': ${there}`, { code: "commander.unknownCommand" });
    }
    command = next;
  }
  return command;
}
