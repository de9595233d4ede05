import { connection } from "next/server";
import { getStore } from "../../lib/store";

export async function GET() {
  // Without this, Next.js would call the handler during the build.
  await connection();
  const store = await getStore();
  return Response.json({ report: await store.get("report"), handovers: await store.get("handovers") });
}
