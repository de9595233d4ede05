import { connection } from "next/server";
import { Suspense } from "react";
import { getStore } from "../lib/store";

async function Visits() {
  // Without this, Next.js would render the component once, during the build.
  await connection();
  const store = await getStore();
  return <p>{`Visits: ${(await store.get("visits")) ?? 0}`}</p>;
}

export default function Page() {
  return (
    <Suspense fallback={<p>Loading…</p>}>
      <Visits />
    </Suspense>
  );
}
