/** A plain gRPC client for v3lockpb.Lock and v3electionpb.Election. Each operation is one cancelable call. */
import { Client, credentials, type ServiceError } from "@grpc/grpc-js";
import { LENGTH_DELIMITED, WireReader, WireWriter } from "../../src/protocol/index.js";

export interface Fields {
  readonly [field: number]: string | number | bigint | Fields;
}

function write(writer: WireWriter, fields: Fields): WireWriter {
  for (const [name, value] of Object.entries(fields) as [string, Fields[number]][]) {
    const field = Number(name);
    if (typeof value === "string") writer.bytesField(field, Buffer.from(value));
    else if (typeof value === "object") {
      const start = writer.beginMessage(field);
      write(writer, value);
      writer.endMessage(start);
    } else writer.int64ExactField(field, BigInt(value));
  }
  return writer;
}

/** The fields of a response by field number: numbers, and bytes as text. */
export class Answer {
  /** Of a field that came several times the last one. */
  readonly #fields = new Map<number, bigint | Uint8Array>();
  readonly #counts = new Map<number, number>();

  constructor(bytes: Uint8Array) {
    const reader = new WireReader(bytes);
    for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
      this.#fields.set(tag >> 3, (tag & 7) === LENGTH_DELIMITED ? reader.view() : reader.int64Exact());
      this.#counts.set(tag >> 3, this.count(tag >> 3) + 1);
    }
  }

  /** Ids do not fit into a number. */
  id(field: number): bigint {
    const value = this.#fields.get(field);
    return typeof value === "bigint" ? value : 0n;
  }

  number(field: number): number {
    return Number(this.id(field));
  }

  text(field: number): string {
    const value = this.#fields.get(field) ?? "";
    return typeof value === "bigint" ? String(value) : Buffer.from(value).toString();
  }

  count(field: number): number {
    return this.#counts.get(field) ?? 0;
  }

  message(field: number): Answer {
    const value = this.#fields.get(field);
    return new Answer(value instanceof Uint8Array ? value : new Uint8Array(0));
  }
}

export interface Call extends Promise<Answer> {
  readonly cancel: () => void;
}

export class LockClient {
  readonly #client: Client;

  constructor(endpoint: string) {
    this.#client = new Client(endpoint, credentials.createInsecure());
  }

  call(path: string, request: Fields, timeoutMs = 60_000): Call {
    let cancel = (): void => undefined;
    const answer = new Promise<Answer>((resolve, reject) => {
      const call = this.#client.makeUnaryRequest(
        path,
        (fields: Fields) => Buffer.from(write(new WireWriter(), fields).finish()),
        (bytes) => new Answer(bytes),
        request,
        { deadline: Date.now() + timeoutMs },
        (error: ServiceError | null, value) =>
          error === null && value !== undefined ? resolve(value) : reject(error ?? new Error()),
      );
      cancel = () => call.cancel();
    });
    return Object.assign(answer, { cancel });
  }

  /** Calls back for each message until it is cancelled. */
  stream(path: string, request: Fields, received: (answer: Answer) => void): () => void {
    const stream = this.#client.makeServerStreamRequest(
      path,
      (fields: Fields) => Buffer.from(write(new WireWriter(), fields).finish()),
      (bytes) => new Answer(bytes),
      request,
    );
    stream.on("data", received);
    stream.on("error", () => undefined);
    return () => stream.cancel();
  }

  close(): void {
    this.#client.close();
  }
}
