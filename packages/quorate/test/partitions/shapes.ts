/** The partition topologies: which hosts cannot reach which. */

export type Pair = readonly [from: string, to: string];

export interface Shape {
  readonly title: string;
  readonly servers: number;
  pairs(leader: string, followers: readonly string[]): readonly Pair[];
}

const between = (one: string, other: string): readonly Pair[] => [
  [one, other],
  [other, one],
];

export const SHAPES = {
  follower: {
    title: "one follower isolated",
    servers: 3,
    pairs: (leader, [first = "", ...others]) => [leader, ...others].flatMap((other) => between(first, other)),
  },
  leader: {
    title: "leader isolated",
    servers: 3,
    pairs: (leader, followers) => followers.flatMap((follower) => between(leader, follower)),
  },
  deaf: {
    title: "leader cannot receive",
    servers: 3,
    pairs: (leader, followers) => followers.map((follower) => [follower, leader]),
  },
  mute: {
    title: "leader cannot send",
    servers: 3,
    pairs: (leader, followers) => followers.map((follower) => [leader, follower]),
  },
  link: {
    title: "leader separated from one follower",
    servers: 3,
    pairs: (leader, [first = ""]) => between(leader, first),
  },
  all: {
    title: "all servers isolated",
    servers: 3,
    pairs: (leader, followers) => {
      const everyone = [leader, ...followers];
      return everyone.flatMap((from) => everyone.filter((to) => to !== from).map((to): Pair => [from, to]));
    },
  },
  bridge: {
    title: "two pairs bridged by a fifth server",
    servers: 5,
    pairs: (leader, [first = "", second = "", third = ""]) =>
      [leader, first].flatMap((one) => [second, third].flatMap((other) => between(one, other))),
  },
} as const satisfies Readonly<Record<string, Shape>>;

export type ShapeName = keyof typeof SHAPES;
