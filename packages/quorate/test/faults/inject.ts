/** Decides which frame triggers a fault, and injects the fault there. */
import { ErrorCode, FrameType } from "../../src/transport/http2/frames.js";
import type { Header } from "../transport/header-writer.js";
import type { Disconnect, FrameFault, GoAway, Stage, StreamFault } from "./faults.js";
import { encode, endsStream, goAwayFrame, headersFrame, lastDataFrame, resetFrame } from "./frames.js";
import type { Step, Target } from "./plan.js";
import type { Passing } from "./relay.js";

const PATHS: Readonly<Record<Target, RegExp>> = {
  write: /(KV\/(Put|DeleteRange|Txn)|Session\/Write)$/,
  read: /KV\/Range$/,
  watch: /Watch\/Watch$/,
  lease: /Lease\//,
};
/** SETTINGS, its acknowledgment and WINDOW_UPDATE. */
const HANDSHAKE_FRAMES = 3;
const MAX_STREAM_ID = 2 ** 31 - 1;

export function matches({ fault, target }: Step<FrameFault>, passing: Passing): boolean {
  const { relay, direction, frame, stream, index } = passing;
  if (fault.kind === "disconnect")
    return direction === fault.direction && (fault.where === "handshake") === index < HANDSHAKE_FRAMES;
  if (fault.kind === "goaway") return relay.isActive && frame.path !== undefined;
  return stream !== undefined && PATHS[target].test(stream.path) && isAtStage(fault.stage, passing);
}

function isAtStage(stage: Stage, { direction, frame, stream }: Passing): boolean {
  if (stage === "unforwarded") return frame.path !== undefined;
  if (direction === "request") return false;
  const isResponseHeaders = frame.type === FrameType.HEADERS && stream?.hasHeaders === false;
  if (stage === "before-headers") return isResponseHeaders;
  if (endsStream(frame)) return false;
  return stage === "after-headers" ? isResponseHeaders : frame.type === FrameType.DATA && frame.payload.length > 1;
}

export function inject(step: Step<FrameFault>, passing: Passing): void {
  const { fault, detail, durationMs } = step;
  if (fault.kind === "disconnect") disconnect(fault, detail, passing);
  else if (fault.kind === "goaway") goAway(fault, detail, durationMs, passing);
  else endStream(fault, detail, passing);
}

/** At least one byte, and never all of them. */
function truncate(bytes: Buffer, detail: number): Buffer {
  return bytes.subarray(0, 1 + (detail % (bytes.length - 1)));
}

function disconnect({ how, where }: Disconnect, detail: number, { relay, direction, frame }: Passing): void {
  if (where === "mid-frame") relay.write(direction, truncate(encode(frame), detail));
  relay.disconnect(how);
}

function goAway({ how }: GoAway, detail: number, drainMs: number, { relay, frame }: Passing): void {
  // The request that triggers the fault becomes either the last accepted stream or the first refused one.
  if (detail % 2 === 0) relay.forward("request", frame);
  else relay.detach(frame.streamId);
  if (how === "two-phase") relay.write("response", goAwayFrame(MAX_STREAM_ID, ErrorCode.NO_ERROR));
  const abruptCodes = [ErrorCode.NO_ERROR, ErrorCode.INTERNAL_ERROR, ErrorCode.ENHANCE_YOUR_CALM];
  relay.goAway((how === "abrupt" ? abruptCodes[detail % 3] : undefined) ?? ErrorCode.NO_ERROR);
  if (how === "silent") relay.silence();
  // An abrupt disconnect still waits for the current chunk, so that an accepted request can reach the server in full.
  else setTimeout(() => relay.disconnect("close"), how === "abrupt" ? 0 : drainMs).unref();
}

function endStream(fault: StreamFault, detail: number, { relay, direction, frame }: Passing): void {
  const { streamId } = frame;
  if (fault.stage === "mid-message") relay.forward(direction, { ...frame, payload: truncate(frame.payload, detail) });
  else if (fault.stage === "after-headers" || fault.stage === "after-message") relay.forward(direction, frame);
  relay.detach(streamId);
  relay.write("response", Buffer.concat(finalFrames(fault, streamId)));
  // A server may follow a complete response with RST_STREAM to stop the request (RFC 9113, section 8.1), but it need not.
  if (fault.kind !== "rst-stream" && detail % 2 === 0) relay.write("response", resetFrame(streamId, ErrorCode.NO_ERROR));
}

function finalFrames(fault: StreamFault, streamId: number): Buffer[] {
  const head = (status: number, type: string): Header[] => [
    [":status", String(status)],
    ["content-type", type],
  ];
  if (fault.kind === "rst-stream") return [resetFrame(streamId, ErrorCode[fault.code])];
  if (fault.kind === "missing-trailers") {
    const needsHeaders = fault.stage === "unforwarded" || fault.stage === "before-headers";
    return [needsHeaders ? headersFrame(streamId, head(200, "application/grpc"), true) : lastDataFrame(streamId)];
  }
  const hasBody = fault.body === "with-body";
  const headers = headersFrame(streamId, head(fault.status, "text/html"), !hasBody);
  return hasBody ? [headers, lastDataFrame(streamId, `<html><h1>Error ${fault.status}</h1></html>`)] : [headers];
}
