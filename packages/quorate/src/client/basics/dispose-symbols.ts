/** Defines the symbols behind `using` under Jest 29. The library has the same file, but the client does not load the library. */
for (const name of ["dispose", "asyncDispose"])
  if (!(name in Symbol))
    Reflect.defineProperty(Symbol, name, { value: Symbol.for(`nodejs.${name}`), configurable: true, writable: true });
