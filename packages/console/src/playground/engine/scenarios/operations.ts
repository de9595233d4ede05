/** Scenarios about reads, membership and storage. */
import { changeMembers, read, write } from "../requests.js";
import type { Stage, Steps } from "../script.js";
import { listOf } from "../words.js";

export function* staleReads(stage: Stage): Steps {
  const { sandbox } = stage;
  yield* stage.elect("a");
  yield* stage.commit("a", "abcde");
  yield* stage.say(
    null,
    "‹a› leads, and every node has applied x = 1. Now ‹a› freezes, as in a long garbage collection, and the network cuts it off.",
  );
  stage.act("pause", "a");
  stage.act("partition", "a");
  stage.candidates = "";
  yield* stage.wait(150);
  yield* stage.elect("c");
  yield* stage.commit("c", "bcde");
  yield* stage.say(
    "majority",
    "The others elected ‹c› in term 2, and committed x = 2. ‹a› knows nothing of this. We wake it up, and send it two reads at once: a stale one and a linearizable one.",
  );
  stage.act("resume", "a");
  const stale = read(sandbox, "a", "stale");
  const linearizable = read(sandbox, "a", "linearizable");
  yield* stage.wait(4);
  const believedItLed = stage.core("a").role === "leader";
  yield* stage.say(
    "staleRead",
    `‹a› still believes that it leads. The stale read returned x = ${stale.value} immediately, although x = 2 was already acknowledged. For the linearizable read, ‹a› first needs a majority to respond to new heartbeats. This is ReadIndex.`,
  );
  yield () => stage.core("a").role !== "leader";
  const hasWaited = linearizable.state === "pending";
  yield* stage.say(
    "readIndex",
    "No majority responded, so ‹a› has stepped down, and the linearizable read is still waiting. Now we heal the network.",
  );
  stage.act("heal");
  yield () => linearizable.state !== "pending";
  stage.conclude(
    "readIndex",
    believedItLed && hasWaited && stale.value === 1 && linearizable.value === 2,
    "‹a› got a read index from the real leader, caught up, and returned x = 2. The stale read was fast but outdated. The linearizable read waited until it could be correct.",
  );
}

export function* jointConsensus(stage: Stage): Steps {
  const { sandbox } = stage;
  yield* stage.elect("a");
  yield* stage.commit("a", "abc");
  const leader = stage.core("a");
  const isJoint = (): boolean => leader.configuration.votersOutgoing.length > 0;
  const matchIndexOf = (name: string): number => leader.progress.get(stage.core(name).id)?.matchIndex ?? 0;
  yield* stage.say(
    "joint",
    "We replace ‹b› and ‹c› with ‹d› and ‹e›. Switching directly would be unsafe: ‹b› and ‹c› are a majority of the old voters, ‹d› and ‹e› are a majority of the new ones, and each pair could elect its own leader.",
  );
  stage.loses = (message, _from, to) => message.type === "AppendEntries" && "bc".includes(to) && isJoint();
  changeMembers(sandbox, ["d", "e"], ["b", "c"]);
  yield* stage.all("de", ({ id, configuration }) => configuration.learners.includes(id));
  yield* stage.say(
    "catchUp",
    "‹d› and ‹e› have joined as learners. They receive the log, but do not vote. When they have caught up, ‹a› will append a joint configuration. We keep that entry from reaching ‹b› and ‹c›.",
  );
  yield isJoint;
  const index = leader.configurationIndex;
  yield () => matchIndexOf("d") >= index && matchIndexOf("e") >= index;
  const hasWaited = leader.commitIndex < index;
  yield* stage.say(
    "joint",
    `‹a›, ‹d› and ‹e› have stored the joint entry at index ${index}. That is all of the new voters, and three of five nodes, but it is not committed: it also needs a majority of ‹a›, ‹b› and ‹c›. Now we let it through.`,
  );
  stage.loses = null;
  yield () => !isJoint();
  yield* stage.say(
    "configuration",
    "Both majorities have stored the joint entry, so it is committed. From now on the old voters cannot decide anything alone, and ‹a› has appended the final configuration.",
  );
  yield () => !sandbox.present.has("b") && !sandbox.present.has("c");
  const isDone = listOf(leader.configuration.voters) === "a, d and e" && leader.commitIndex >= leader.configurationIndex;
  stage.conclude(
    "joint",
    hasWaited && isDone,
    "The voters are ‹a›, ‹d› and ‹e›, and ‹b› and ‹c› have shut down. At no point could the old and the new voters decide independently.",
  );
}

export function* tornWrite(stage: Stage): Steps {
  const { sandbox } = stage;
  yield* stage.elect("a");
  yield* stage.commit("a", "abc");
  stage.act("slowDisk", "c");
  yield* stage.say("durable", "‹c› has a slow disk. A client writes x = 2, which spans several disk sectors.");
  const pending = write(sandbox, "a");
  yield () => pending.state === "done";
  yield* stage.wait(10);
  const wasUnsynced = stage.core("c").lastLogIndex === 3 && stage.core("c").durableIndex === 2;
  yield* stage.say(
    "durable",
    "‹a› and ‹b› have synced entry 3, so it is committed. ‹c› is still writing it (the striped cell), and has not acknowledged it. Now ‹c› loses power in the middle of that write.",
  );
  stage.act("powerOff", "c");
  stage.act("fastDisk", "c");
  yield* stage.wait(40);
  yield* stage.restart("c");
  const isDetected = (): boolean => sandbox.events.some(({ rule }) => rule === "tornWrite");
  yield () => sandbox.node("c").instance?.opened === true;
  const wasDiscarded = isDetected() && stage.core("c").lastLogIndex === 2;
  yield* stage.say(
    "tornWrite",
    "Only the first sectors reached the disk. On restart, ‹c› found an incomplete batch at the end of its log, and discarded it. This is safe, because ‹c› had never acknowledged it.",
  );
  yield* stage.all("c", ({ lastApplied }) => lastApplied === 3);
  stage.conclude(
    "durable",
    wasUnsynced && wasDiscarded,
    "The leader sent entry 3 again, and ‹c› has applied x = 2. Nothing was lost, because a node acknowledges an entry only after syncing it.",
  );
}
