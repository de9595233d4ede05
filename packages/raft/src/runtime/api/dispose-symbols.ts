/**
 * Before version 24, Node.js defines the symbols behind `using` only in its main realm, so code under Jest 29 lacks them. This defines
 * the same symbols there. Import it wherever a class has such a method, because its key is evaluated when the module loads.
 */
for (const name of ["dispose", "asyncDispose"])
  if (!(name in Symbol))
    Reflect.defineProperty(Symbol, name, { value: Symbol.for(`nodejs.${name}`), configurable: true, writable: true });
