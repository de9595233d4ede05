/**
 * Calls to one particular member, without retries. Tools use it to ask each member for its own view, and to fail at once where a
 * store would wait for the cluster. All methods reject with a CallError, or with a ProtobufError for a malformed response.
 */
import type { Socket } from "node:net";
import type { DescMessage, DescMethodServerStreaming, DescMethodUnary, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import type { TlsCredentials } from "@quorate/raft/internal";
import { type LoginChannel, withLogin } from "../../client/transport/auth/login-channel.js";
import type { ConnectAuthOptions } from "../../client/transport/auth/options.js";
import { CallCode, CallError } from "../../client/transport/channel.js";
import { Endpoint } from "../../client/transport/http2/endpoint.js";
import { RemoteChannel } from "../../client/transport/http2/remote-channel.js";
import { decode, encode, pathOf } from "../../protocol/rpc.js";

export interface MemberSettings {
  /** Applies to connecting, to each call, and to silence on a stream. */
  readonly timeoutMs: number;
  readonly credentials: TlsCredentials | null;
  /** The client logs in at this member before its first call. */
  readonly auth?: ConnectAuthOptions | undefined;
  /** Opens the socket in place of TCP, in which case the address only appears in messages. */
  readonly openSocket?: () => Promise<Socket>;
}

export class MemberClient implements Disposable {
  readonly #channel: RemoteChannel | LoginChannel;
  readonly #timeoutMs: number;

  private constructor(endpoint: Endpoint, { timeoutMs, auth }: MemberSettings) {
    this.#channel = withLogin(new RemoteChannel([endpoint]), auth);
    this.#timeoutMs = timeoutMs;
  }

  /** The member responds even if it knows no leader. */
  static async open(address: string, settings: MemberSettings): Promise<MemberClient> {
    const { timeoutMs, credentials, openSocket } = settings;
    const endpoint = new Endpoint(address, { connectTimeoutMs: timeoutMs, needsLeader: false, credentials, openSocket });
    await endpoint.connect();
    return new MemberClient(endpoint, settings);
  }

  /** For the methods that have hand-written codecs. */
  call(method: DescMethodUnary, request: Uint8Array): Promise<Uint8Array> {
    return this.#channel.unary(pathOf(method), request, { timeoutMs: this.#timeoutMs });
  }

  async rpc<Input extends DescMessage, Output extends DescMessage>(
    method: DescMethodUnary<Input, Output>,
    request: MessageInitShape<Input>,
  ): Promise<MessageShape<Output>> {
    return decode(method.output, await this.call(method, encode(method.input, request)));
  }

  /** Yields the responses as they arrive. A slow consumer slows the server down. */
  async *stream<Input extends DescMessage, Output extends DescMessage>(
    method: DescMethodServerStreaming<Input, Output>,
    request: MessageInitShape<Input>,
  ): AsyncGenerator<MessageShape<Output>> {
    const messages: Uint8Array[] = [];
    /** Undefined until the call ends. */
    let end: CallError | null | undefined;
    let wake = (): void => undefined;
    const finish = (error: CallError | null): void => {
      end = error;
      wake();
    };
    const add = (message: Uint8Array): void => {
      messages.push(message);
      call.pause();
      wake();
    };
    // Waking the loop restarts its timer.
    const call = this.#channel.stream(pathOf(method), { message: add, heard: () => wake(), ended: finish });
    call.sendLast(encode(method.input, request));
    try {
      while (end === undefined || messages.length > 0) {
        for (const message of messages.splice(0)) yield decode(method.output, message);
        if (end !== undefined || messages.length > 0) continue;
        call.resume();
        const silent = new CallError(CallCode.DEADLINE_EXCEEDED, `no message arrived for ${this.#timeoutMs} ms`);
        const timer = setTimeout(finish, this.#timeoutMs, silent);
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
        clearTimeout(timer);
      }
      if (end !== null) throw end;
    } finally {
      call.cancel();
    }
  }

  [Symbol.dispose](): void {
    this.#channel.close();
  }
}
