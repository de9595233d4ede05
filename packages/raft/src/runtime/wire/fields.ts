/**
 * Declarative binary layouts. Each field defines both its encoder and its decoder, so the two cannot drift apart. Decoders throw
 * a `DecodeError` on invalid input (core/bytes.ts).
 */
import { type ByteReader, type ByteWriter, DecodeError } from "../../core/bytes.js";

export interface Field<T> {
  write(writer: ByteWriter, value: T): void;
  read(reader: ByteReader): T;
}

export const u8: Field<number> = { write: (writer, value) => writer.u8(value), read: (reader) => reader.u8() };
export const u32: Field<number> = { write: (writer, value) => writer.u32(value), read: (reader) => reader.u32() };
export const u64: Field<number> = { write: (writer, value) => writer.u64(value), read: (reader) => reader.u64() };
export const big64: Field<bigint> = { write: (writer, value) => writer.big64(value), read: (reader) => reader.big64() };
export const flag: Field<boolean> = { write: (writer, value) => writer.u8(value ? 1 : 0), read: (reader) => reader.flag() };
export const blob: Field<Uint8Array> = { write: (writer, value) => writer.blob(value), read: (reader) => reader.blob() };

export function text(maxBytes: number): Field<string> {
  return { write: (writer, value) => writer.text(value), read: (reader) => reader.text(maxBytes) };
}

export function notEmpty(maxBytes: number): Field<string> {
  return {
    write: (writer, value) => writer.text(value),
    read(reader) {
      const value = reader.text(maxBytes);
      if (value === "") throw new DecodeError("contains an empty string");
      return value;
    },
  };
}

/** A fixed number of bytes, decoded as a copy. */
export function raw(length: number): Field<Uint8Array> {
  return { write: (writer, value) => writer.raw(value), read: (reader) => reader.raw(length).slice() };
}

/** A count followed by the items. The count is a u8 if that can hold `max`, and a u32 otherwise. `what` names the items in errors. */
export function listOf<T>(item: Field<T>, max: number, what: string): Field<readonly T[]> {
  const length = max <= 0xff ? u8 : u32;
  return {
    write(writer, items) {
      length.write(writer, items.length);
      for (const each of items) item.write(writer, each);
    },
    read(reader) {
      const count = length.read(reader);
      if (count > max) throw new DecodeError(`lists ${count} ${what}, but the limit is ${max}`);
      return Array.from({ length: count }, () => item.read(reader));
    },
  };
}

/** Like `listOf`, but the count is always a u32. */
export function u32List(max: number): Field<readonly number[]> {
  return {
    write(writer, values) {
      writer.u32(values.length);
      for (const value of values) writer.u32(value);
    },
    read(reader) {
      const values: number[] = [];
      for (let left = reader.count(4, max); left > 0; left -= 1) values.push(reader.u32());
      return values;
    },
  };
}

/** A value that takes no bytes, because it is the same in every message of this kind. */
export function constant<const T>(value: T): Field<T> {
  return { write: () => undefined, read: () => value };
}

/** One byte with the value's index in a list. New values must only be appended to the list. */
export function oneOf<const T>(values: readonly T[]): Field<T> {
  return {
    write: (writer, value) => writer.u8(values.indexOf(value)),
    read(reader) {
      const ordinal = reader.u8();
      if (ordinal >= values.length)
        throw new DecodeError(`contains the enum value ${ordinal}, but the highest known value is ${values.length - 1}`);
      return values[ordinal] as T;
    },
  };
}

/** Inverts a table of kind numbers, for decoding. */
export function byNumber<Kind extends string>(numbers: Readonly<Record<Kind, number>>): ReadonlyMap<number, Kind> {
  return new Map((Object.keys(numbers) as Kind[]).map((kind) => [numbers[kind], kind]));
}

/** A flag followed by a number, which is 0 if the value is null. */
export const optionalU64: Field<number | null> = {
  write(writer, value) {
    writer.u8(value === null ? 0 : 1);
    writer.u64(value ?? 0);
  },
  read(reader) {
    const isPresent = reader.flag();
    const value = reader.u64();
    return isPresent ? value : null;
  },
};

/** A flag, followed by the value unless it is null. */
export function optional<T>(field: Field<T>): Field<T | null> {
  return {
    write(writer, value) {
      flag.write(writer, value !== null);
      if (value !== null) field.write(writer, value);
    },
    read: (reader) => (reader.flag() ? field.read(reader) : null),
  };
}

export type Fields<T> = { readonly [Name in keyof T]: Field<T[Name]> };

/** The fields in the order in which they are listed. */
export function struct<T extends object>(fields: Fields<T>): Field<T> {
  const all = (Object.keys(fields) as (keyof T)[]).map((name) => ({ name, field: fields[name] as Field<unknown> }));
  return {
    write(writer, value) {
      for (const { name, field } of all) field.write(writer, value[name]);
    },
    read(reader) {
      const value: Partial<Record<keyof T, unknown>> = {};
      for (const { name, field } of all) value[name] = field.read(reader);
      return value as T;
    },
  };
}

/** The type of a field's values. */
export type ValueOf<Layout> = Layout extends Field<infer T> ? Readonly<T> : never;

/** A row in a table of notes. Numbers are never reassigned, and those below 64 belong to the core's messages. */
export interface NoteRow<Body> {
  readonly number: number;
  readonly body: Field<Body>;
}

export function note<Body extends object>(number: number, fields: Fields<Body>): NoteRow<Body> {
  return { number, body: struct(fields) };
}

/** The notes of a table, each with its key as `kind`. */
export type NotesIn<Table> = {
  [Kind in keyof Table]: Table[Kind] extends NoteRow<infer Body> ? Readonly<{ kind: Kind } & Body> : never;
}[keyof Table];
