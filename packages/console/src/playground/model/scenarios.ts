/** The guided scenarios, in the order of the tour. engine/scenarios has their scripts. */
export const SCENARIOS = {
  "first-election": { title: "First election", nodes: 5 },
  "split-vote": { title: "Split vote", nodes: 4 },
  "log-repair": { title: "Log repair (Figure 7)", nodes: 7 },
  "old-terms": { title: "Old terms (Figure 8)", nodes: 5 },
  "pre-vote": { title: "Pre-vote", nodes: 5 },
  "stale-reads": { title: "Stale reads and ReadIndex", nodes: 5 },
  "joint-consensus": { title: "Joint consensus", nodes: 3 },
  "torn-write": { title: "A torn write", nodes: 3 },
} as const;

export type ScenarioId = keyof typeof SCENARIOS;

export const SCENARIO_IDS = Object.keys(SCENARIOS) as readonly ScenarioId[];

export function isScenarioId(text: string): text is ScenarioId {
  return Object.hasOwn(SCENARIOS, text);
}
