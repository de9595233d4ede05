/** The part of node:sqlite that this example uses. With @types/node 22 or newer, you do not need this file. */
declare module "node:sqlite" {
  type Value = string | number | Uint8Array | null;

  export interface StatementSync {
    run(...parameters: Value[]): unknown;
    get(...parameters: Value[]): Record<string, Value> | undefined;
    all(...parameters: Value[]): Record<string, Value>[];
  }

  export class DatabaseSync {
    constructor(path: string, options?: { readonly readOnly?: boolean });
    exec(sql: string): void;
    prepare(sql: string): StatementSync;
    close(): void;
  }
}
