/** Reads all of standard input, but throws the result of `tooLong` as soon as it exceeds `maxBytes`. */
export async function readInput(
  input: AsyncIterable<Uint8Array | string>,
  maxBytes: number,
  tooLong: () => Error,
): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const part of input) {
    const chunk = typeof part === "string" ? Buffer.from(part) : part;
    chunks.push(chunk);
    length += chunk.length;
    if (length > maxBytes) throw tooLong();
  }
  return Buffer.concat(chunks);
}
