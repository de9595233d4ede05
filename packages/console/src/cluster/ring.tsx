/** The ring of nodes. Links are drawn in SVG; nodes and messages are buttons on top of it, so they work with a keyboard. */
import "./ring.css";
import { moveFocusByArrow } from "../ui/focus.js";
import { Icon } from "../ui/icon.js";
import { reducedMotion, termStyle } from "../ui/theme.js";
import { type ClusterView, type MessageView, type NodeView, statusLabel } from "./view.js";

interface Point {
  readonly x: number;
  readonly y: number;
}

/** The drawing's own units. ring.css has the same aspect ratio and disc size. */
const WIDTH = 100;
const HEIGHT = 84;
const RADIUS = { x: 35, y: 27 };
const DISC_RADIUS = 6.5;
/** Messages keep to the right of a link, so that requests and responses do not collide. */
const LANE = 1.7;

export interface RingProps {
  readonly view: ClusterView;
  readonly selectedNode?: string | null;
  readonly selectedMessage?: number | null;
  readonly onSelectNode?: (name: string) => void;
  readonly onSelectMessage?: (id: number) => void;
}

export function Ring({ view, selectedNode, selectedMessage, onSelectNode, onSelectMessage }: RingProps) {
  const { nodes, brokenLinks = [], messages = [] } = view;
  const points = new Map(nodes.map(({ name }, index) => [name, pointAt(index, nodes.length)]));
  const pointOf = (name: string): Point => points.get(name) ?? pointAt(0, 1);
  const isBroken = (a: string, b: string): boolean => brokenLinks.some((link) => link.includes(a) && link.includes(b));
  const pairs = nodes.flatMap(({ name }, index) => nodes.slice(index + 1).map((other) => [name, other.name] as const));
  const tabStop = nodes.find(({ name }) => name === selectedNode) ?? nodes[0];
  return (
    <div
      class="ring"
      role="toolbar"
      aria-label="Nodes"
      aria-orientation="vertical"
      data-crowded={nodes.length > 6}
      data-packed={nodes.length > 7}
      onKeyDown={moveFocusByArrow}
    >
      <svg class="ring-links" viewBox={`0 0 ${WIDTH} ${HEIGHT}`} aria-hidden="true">
        {pairs.map(([a, b]) => (
          <Link key={`${a} ${b}`} from={pointOf(a)} to={pointOf(b)} broken={isBroken(a, b)} />
        ))}
      </svg>
      {nodes.map((node) => (
        <Node
          key={node.name}
          node={node}
          at={pointOf(node.name)}
          selected={node.name === selectedNode}
          isTabStop={node === tabStop}
          onSelect={onSelectNode}
        />
      ))}
      {messages.map((message) => (
        <button
          key={message.id}
          type="button"
          class="ring-message"
          tabIndex={-1}
          data-kind={message.kind}
          data-response={message.isResponse}
          data-symbol={message.symbol}
          style={position(along(pointOf(message.from), pointOf(message.to), message))}
          aria-label={message.title}
          title={message.title}
          aria-pressed={message.id === selectedMessage}
          // A moving marker may be gone by the time a click completes. A touch waits, or it could land on what opens.
          onPointerDown={({ pointerType }) => pointerType !== "touch" && onSelectMessage?.(message.id)}
          onClick={() => onSelectMessage?.(message.id)}
        />
      ))}
      {brokenLinks.length > 0 && (
        <p class="visually-hidden">Broken links: {brokenLinks.map(([a, b]) => `${a} and ${b}`).join("; ")}.</p>
      )}
    </div>
  );
}

function Link({ from, to, broken }: { readonly from: Point; readonly to: Point; readonly broken: boolean }) {
  const line = `M${from.x} ${from.y}L${to.x} ${to.y}`;
  if (!broken) return <path d={line} />;
  return (
    <g class="broken">
      <path d={line} />
      <path class="cross" d={`M${(from.x + to.x) / 2 - 0.8} ${(from.y + to.y) / 2 - 0.8}l1.6 1.6m0 -1.6l-1.6 1.6`} />
    </g>
  );
}

interface NodeProps {
  readonly node: NodeView;
  readonly at: Point;
  readonly selected: boolean;
  readonly isTabStop: boolean;
  readonly onSelect: ((name: string) => void) | undefined;
}

function Node({ node, at, selected, isTabStop, onSelect }: NodeProps) {
  const { name, condition, role, currentTerm, votedFor, timer, notes = [] } = node;
  // With reduced motion, the timer drains in steps.
  const left = timer === undefined || !reducedMotion.value ? timer : Math.ceil(timer * 4) / 4;
  return (
    <button
      type="button"
      class="ring-node term"
      tabIndex={isTabStop ? 0 : -1}
      style={{ ...position(at), ...termStyle(currentTerm ?? 0) }}
      data-node={name}
      data-role={role}
      data-condition={condition}
      data-side={at.y < HEIGHT / 2 ? "top" : "bottom"}
      data-edge={Math.abs(at.x - WIDTH / 2) < 1 ? undefined : at.x < WIDTH / 2 ? "left" : "right"}
      aria-pressed={onSelect === undefined ? undefined : selected}
      disabled={onSelect === undefined}
      title={name}
      onClick={() => onSelect?.(name)}
    >
      <svg class="ring-timer" viewBox="0 0 40 40" aria-hidden="true">
        {left !== undefined && <circle class="track" cx="20" cy="20" r="18.5" />}
        {left !== undefined && <circle cx="20" cy="20" r="18.5" pathLength="1" stroke-dasharray={`${left} 1`} />}
      </svg>
      <span class="ring-disc" data-long={(node.label ?? name).length > 3}>
        {role === "leader" && condition === "up" && <Icon name="crown" size={13} />}
        <span>{node.label ?? name}</span>
      </span>{" "}
      <span class="ring-label">
        <span>
          <b>{statusLabel(node)}</b> {notes.length > 0 && <em>{notes.join(", ")}</em>}
        </span>{" "}
        {currentTerm !== null && (
          <span>
            <span>term {currentTerm}</span> {typeof votedFor === "string" && <span class="vote">voted {votedFor}</span>}
          </span>
        )}
      </span>
    </button>
  );
}

/** The first node is at the top, and the others follow clockwise. */
function pointAt(index: number, count: number): Point {
  if (count === 1) return { x: WIDTH / 2, y: HEIGHT / 2 };
  const angle = (2 * Math.PI * index) / count;
  // A ring with an odd number of nodes has none at the very bottom, so it is moved down to look centered.
  const shift = count % 2 === 0 ? 0 : (RADIUS.y * (1 - Math.cos(Math.PI / count))) / 2;
  return { x: WIDTH / 2 + RADIUS.x * Math.sin(angle), y: HEIGHT / 2 + shift - RADIUS.y * Math.cos(angle) };
}

function along(from: Point, to: Point, { progress }: MessageView): Point {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const [dx, dy] = [(to.x - from.x) / length, (to.y - from.y) / length];
  const margin = DISC_RADIUS + 2.5;
  // With reduced motion, a message waits near its sender instead of moving.
  const distance = margin + (length - 2 * margin) * (reducedMotion.value ? 0.3 : progress);
  return { x: from.x + dx * distance - dy * LANE, y: from.y + dy * distance + dx * LANE };
}

function position({ x, y }: Point): Record<string, string> {
  return { left: `${(100 * x) / WIDTH}%`, top: `${(100 * y) / HEIGHT}%` };
}
