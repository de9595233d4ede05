/**
 * An interval tree that finds the key ranges containing a key in about log n steps. It is a binary search tree ordered by range
 * start, in which each node stores the largest range end in its subtree. It is balanced as a treap with deterministic priorities.
 */

interface Node<Value> {
  readonly low: string;
  /** The first key after the range. */
  readonly high: string;
  readonly value: Value;
  readonly priority: number;
  left: Node<Value> | null;
  right: Node<Value> | null;
  /** The largest `high` of this node and all nodes below it. */
  farthest: string;
}

export class IntervalTree<Value> {
  private root: Node<Value> | null = null;
  private seed = 1;

  get(low: string, high: string): Value | undefined {
    let node = this.root;
    while (node !== null) {
      const order = compare(low, high, node);
      if (order === 0) return node.value;
      node = order < 0 ? node.left : node.right;
    }
    return undefined;
  }

  /** The range must not be in the tree yet. */
  add(low: string, high: string, value: Value): void {
    this.seed = (Math.imul(this.seed, 1_664_525) + 1_013_904_223) >>> 0;
    const node = { low, high, value, priority: this.seed, left: null, right: null, farthest: high };
    this.root = insert(this.root, node);
  }

  delete(low: string, high: string): void {
    this.root = remove(this.root, low, high);
  }

  /** Calls `visit` with the value of every range that contains the key. */
  each(key: string, visit: (value: Value) => void): void {
    if (this.root !== null) stab(this.root, key, visit);
  }
}

function compare(low: string, high: string, node: Node<unknown>): number {
  if (low !== node.low) return low < node.low ? -1 : 1;
  return high < node.high ? -1 : high === node.high ? 0 : 1;
}

function stab<Value>(node: Node<Value>, key: string, visit: (value: Value) => void): void {
  if (node.farthest <= key) return;
  if (node.left !== null) stab(node.left, key, visit);
  if (node.low > key) return;
  if (node.high > key) visit(node.value);
  if (node.right !== null) stab(node.right, key, visit);
}

function insert<Value>(node: Node<Value> | null, added: Node<Value>): Node<Value> {
  if (node === null) return added;
  if (compare(added.low, added.high, node) < 0) {
    node.left = insert(node.left, added);
    if (node.left.priority > node.priority) return rotateRight(node, node.left);
  } else {
    node.right = insert(node.right, added);
    if (node.right.priority > node.priority) return rotateLeft(node, node.right);
  }
  return measured(node);
}

function remove<Value>(node: Node<Value> | null, low: string, high: string): Node<Value> | null {
  if (node === null) return null;
  const order = compare(low, high, node);
  if (order === 0) return join(node.left, node.right);
  if (order < 0) node.left = remove(node.left, low, high);
  else node.right = remove(node.right, low, high);
  return measured(node);
}

/** Everything in `left` is before everything in `right`. */
function join<Value>(left: Node<Value> | null, right: Node<Value> | null): Node<Value> | null {
  if (left === null) return right;
  if (right === null) return left;
  if (left.priority > right.priority) {
    left.right = join(left.right, right);
    return measured(left);
  }
  right.left = join(left, right.left);
  return measured(right);
}

function rotateRight<Value>(node: Node<Value>, left: Node<Value>): Node<Value> {
  node.left = left.right;
  left.right = measured(node);
  return measured(left);
}

function rotateLeft<Value>(node: Node<Value>, right: Node<Value>): Node<Value> {
  node.right = right.left;
  right.left = measured(node);
  return measured(right);
}

function measured<Value>(node: Node<Value>): Node<Value> {
  let farthest = node.high;
  if (node.left !== null && node.left.farthest > farthest) farthest = node.left.farthest;
  if (node.right !== null && node.right.farthest > farthest) farthest = node.right.farthest;
  node.farthest = farthest;
  return node;
}
