export default {
  // These two are the defaults of a new project. Quorate does not need them.
  cacheComponents: true,
  partialPrefetching: true,
  // Quorate loads its worker threads by path, and webpack cannot bundle them for Next.js.
  serverExternalPackages: ["quorate"],
  // Standalone output contains only the files that the application imports. This adds the `quorate` command and the console.
  outputFileTracingIncludes: { "/*": ["./node_modules/quorate/**", "./node_modules/@quorate/raft/**"] },
};
