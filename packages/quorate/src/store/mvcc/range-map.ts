/**
 * Finds the range that contains a key, among adjacent ranges that cover all keys. It is a B+ tree with two levels.
 *
 * Every new key is looked up here, and in a large store, each string that a search compares is a cache miss. A node therefore
 * keeps abbreviated keys in an array of numbers, and compares strings only where those are equal.
 */
import { abbreviate, sharedPrefixLength } from "./abbreviation.js";

/** A node with more ranges is split. An empty one is removed. */
const NODE_RANGES = 128;

/** A range covers the keys from `low` up to the start of the next range. */
interface KeyRange {
  readonly low: string;
}

export class RangeMap<Range extends KeyRange> {
  private readonly root: TreeNode<TreeNode<Range>>;

  /** `first` must start at the empty key, and is never deleted. */
  constructor(first: Range) {
    this.root = new TreeNode([new TreeNode([first])]);
  }

  find(key: string): Range {
    return this.root.find(key).find(key);
  }

  add(range: Range): void {
    const node = this.root.find(range.low);
    node.add(range);
    if (node.size > NODE_RANGES) this.root.add(node.split());
  }

  delete(range: Range): void {
    const node = this.root.find(range.low);
    // The root indexes a node by the start of its first range.
    const isFirst = node.low === range.low;
    if (isFirst) this.root.delete(node);
    node.delete(range);
    if (isFirst && node.size > 0) this.root.add(node);
  }
}

/** Its methods take only keys and ranges that are not below `low`. */
class TreeNode<Range extends KeyRange> {
  private readonly ranges: Range[];
  /** A prefix of every range's start. */
  private prefix = "";
  /** For each range, the bytes of its start that follow the prefix. */
  private abbreviations: number[] = [];

  constructor(ranges: Range[]) {
    this.ranges = ranges;
    this.reabbreviate();
  }

  get low(): string {
    return (this.ranges[0] as Range).low;
  }

  get size(): number {
    return this.ranges.length;
  }

  find(key: string): Range {
    return this.ranges[this.positionOf(key)] as Range;
  }

  add(range: Range): void {
    const position = this.positionOf(range.low) + 1;
    this.ranges.splice(position, 0, range);
    if (range.low.startsWith(this.prefix)) this.abbreviations.splice(position, 0, abbreviate(range.low, this.prefix.length));
    else this.reabbreviate();
  }

  delete(range: Range): void {
    const position = this.positionOf(range.low);
    this.ranges.splice(position, 1);
    this.abbreviations.splice(position, 1);
  }

  /** Moves the upper half to a new node. */
  split(): TreeNode<Range> {
    const upper = new TreeNode(this.ranges.splice(this.size >>> 1));
    this.reabbreviate();
    return upper;
  }

  /** The position of the last range that starts at or below the key. */
  private positionOf(key: string): number {
    const { ranges, abbreviations, prefix } = this;
    if (!key.startsWith(prefix)) return ranges.length - 1;
    const abbreviated = abbreviate(key, prefix.length);
    let low = 1;
    for (let high = abbreviations.length; low < high;) {
      const middle = (low + high) >>> 1;
      const other = abbreviations[middle] as number;
      if (other < abbreviated || (other === abbreviated && (ranges[middle] as Range).low <= key)) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  private reabbreviate(): void {
    const length = sharedPrefixLength(this.low, (this.ranges.at(-1) as Range).low);
    this.prefix = this.low.slice(0, length);
    this.abbreviations = this.ranges.map(({ low }) => abbreviate(low, length));
  }
}
