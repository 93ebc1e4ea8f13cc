// Draws the nodes in a ring, and replays the messages of some rounds slowly enough to see them.
import { signal } from '@preact/signals';
import { useEffect, useRef } from 'preact/hooks';
import {
  type ClusterNode,
  cluster,
  contact,
  followRounds,
  groupHosts,
  isAdmin,
  master,
  members,
  type RoundView,
  reportOf,
} from './cluster.js';
import { count, duration } from './format.js';

const WIDTH = 440;
const HEIGHT = 330;
const NODE_RADIUS = 27;
/** Length of a name that fits into the circle of a node. */
const LABEL_CHARS = 4;
/** Time that a message takes on the screen from one node to another. */
const FLIGHT_MS = 480;
/** Time between two rounds that are shown, so that they hardly overlap. */
const SHOW_MS = 700;

interface Point {
  readonly x: number;
  readonly y: number;
}

const shown = signal<RoundView | null>(null);

export function Ring() {
  const layer = useRef<SVGGElement>(null);
  useEffect(() => {
    let nextAt = 0;
    return followRounds((rounds) => {
      const now = performance.now();
      // Prefers a round with promises, which are rare: only a new master asks for them.
      const round = rounds.find(({ votes }) => votes.some(({ phase }) => phase === 'promised')) ?? rounds.at(-1);
      if (layer.current === null || round === undefined || now < nextAt) return;
      nextAt = now + SHOW_MS;
      shown.value = round;
      play(layer.current, round);
    });
  }, []);
  const nodes = groupHosts.value;
  return (
    <figure class="panel ring" aria-label={describe(nodes)}>
      <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} role="none">
        <g class="links">
          {nodes.flatMap((one, index) =>
            nodes.slice(index + 1).map((other) => <Link key={one.id + other.id} {...{ one, other }} />),
          )}
        </g>
        <g ref={layer} />
        {nodes.map((node) => (
          <RingNode key={node.id} node={node} />
        ))}
      </svg>
      <figcaption>
        <ul class="legend">
          <li class="promised">promise</li>
          <li class="accepted">vote</li>
          <li class="chosen">chosen</li>
        </ul>
        <p class="muted">{isAdmin.value ? <Caption /> : 'To see the messages, use a token with the role admin.'}</p>
      </figcaption>
    </figure>
  );
}

function Caption() {
  const { value: round } = shown;
  if (round === null) return <>Waiting for a value …</>;
  const slower = Math.round((2 * FLIGHT_MS) / Math.max(0.1, round.chosenMs - round.proposedMs));
  return (
    <>
      Instance <b>{count(round.instanceId)}</b> took {duration(round.appliedMs)}
      {slower > 2 && <span class="wide">, shown {count(slower)} times slower</span>}
    </>
  );
}

function Link({ one, other }: { readonly one: ClusterNode; readonly other: ClusterNode }) {
  const from = pointOf(one.id);
  const to = pointOf(other.id);
  const peer = reportOf(one.groups)?.peers.find(({ id }) => id === other.id);
  const isUp = one.reachable && other.reachable && peer?.connected !== false;
  return <line x1={from.x} y1={from.y} x2={to.x} y2={to.y} class={isUp ? '' : 'broken'} />;
}

function RingNode({ node }: { readonly node: ClusterNode }) {
  const { x, y } = pointOf(node.id);
  const { value: lease } = master;
  const isMaster = lease?.node === node.id;
  const left = isMaster && lease !== null ? (100 * (lease.expiresInMs ?? 0)) / lease.leaseMs : 0;
  const isBelow = y > HEIGHT / 2 - 1;
  const report = reportOf(node.groups);
  const word = !node.reachable ? 'down' : isMaster ? 'master' : '';
  const label = node.reachable && report !== undefined ? count(report.applied) : '';
  const first = isBelow ? y + NODE_RADIUS + 19 : y - NODE_RADIUS - (word === '' ? 12 : 29);
  return (
    <g class={`node ${node.reachable ? '' : 'down'} ${isMaster ? 'master' : ''}`}>
      <title>{node.id}</title>
      <circle cx={x} cy={y} r={NODE_RADIUS} class="body" />
      {isMaster && (
        <circle
          {...{ cx: x, cy: y, r: NODE_RADIUS, pathLength: 100, class: 'lease' }}
          stroke-dasharray={`${left} 100`}
          transform={`rotate(-90 ${x} ${y})`}
        />
      )}
      <text x={x} y={y + 6} class="id">
        {labelOf(node.id)}
      </text>
      <text x={x} y={first} class="word">
        {word || label}
      </text>
      {word !== '' && (
        <text x={x} y={first + 17} class="count">
          {label}
        </text>
      )}
    </g>
  );
}

/** Returns the part of an id that fits into the circle and differs from the other ids, such as `0` for `paxmesh-0`. */
function labelOf(id: string): string {
  if (id.length <= LABEL_CHARS) return id;
  const words = (text: string): string[] => text.match(/\d+|[a-z]+/g) ?? [];
  const ids = cluster.value.nodes.map((node) => words(node.id));
  const own = words(id).filter((word, index) => ids.some((other) => other[index] !== word));
  const label = own.join('-') || id;
  return label.length <= LABEL_CHARS ? label : `${label.slice(0, LABEL_CHARS - 1)}…`;
}

function pointOf(id: string): Point {
  const nodes = groupHosts.value;
  const index = nodes.findIndex((node) => node.id === id);
  const angle = (2 * Math.PI * index) / Math.max(1, nodes.length) - Math.PI / 2;
  // A triangle reaches further above its center than below it.
  const center = nodes.length === 3 ? 190 : HEIGHT / 2;
  return { x: WIDTH / 2 + 140 * Math.cos(angle), y: center + 112 * Math.sin(angle) };
}

/** Sends each message to every voter. A voter without a vote in the trace does not answer. */
function play(layer: SVGGElement, { node, votes }: RoundView): void {
  const voters = members.value.filter(({ id, role }) => role === 'voter' && id !== node).map(({ id }) => id);
  const isFirst = votes.some(({ phase }) => phase === 'promised');
  let at = 0;
  for (const phase of isFirst ? (['promised', 'accepted'] as const) : (['accepted'] as const)) {
    for (const voter of voters) {
      const answers = votes.some((vote) => vote.node === voter && vote.phase === phase);
      fly(layer, phase, node, voter, at, answers ? 1 : 0.6);
      if (answers) fly(layer, phase, voter, node, at + FLIGHT_MS, 1);
    }
    at += 2 * FLIGHT_MS;
  }
  flash(layer, node, at);
  for (const voter of voters) {
    if (!votes.some((vote) => vote.node === voter)) continue;
    fly(layer, 'chosen', node, voter, at, 1);
    flash(layer, voter, at + FLIGHT_MS);
  }
}

const isStill = matchMedia('(prefers-reduced-motion: reduce)');

/** `share` is the part of the way after which the message disappears. */
function fly(layer: SVGGElement, tone: string, from: string, to: string, delay: number, share: number): void {
  if (isStill.matches) return;
  const start = pointOf(from);
  const end = pointOf(to);
  const x = start.x + (end.x - start.x) * share;
  const y = start.y + (end.y - start.y) * share;
  const frames = [
    { transform: `translate(${start.x}px, ${start.y}px)`, opacity: 1 },
    { transform: `translate(${x}px, ${y}px)`, opacity: share === 1 ? 1 : 0 },
  ];
  animate(layer, tone, 5, frames, { delay, duration: FLIGHT_MS, easing: 'cubic-bezier(.4, 0, .4, 1)' });
}

function flash(layer: SVGGElement, node: string, delay: number): void {
  const { x, y } = pointOf(node);
  const frames = [
    { transform: `translate(${x}px, ${y}px) scale(1)`, opacity: 0.5 },
    { transform: `translate(${x}px, ${y}px) scale(1.35)`, opacity: 0 },
  ];
  animate(layer, 'chosen', NODE_RADIUS, frames, { delay, duration: 600, easing: 'ease-out' });
}

function animate(
  layer: SVGGElement,
  tone: string,
  radius: number,
  frames: Keyframe[],
  timing: KeyframeAnimationOptions,
) {
  const dot = document.createElementNS('http://www.w3.org/2000/svg', 'circle');
  dot.setAttribute('r', String(radius));
  dot.setAttribute('class', `message ${tone}`);
  layer.append(dot);
  const animation = dot.animate(frames, timing);
  animation.onfinish = () => dot.remove();
}

function describe(nodes: readonly ClusterNode[]): string {
  if (contact.value === 'lost') return 'The state of the nodes is unknown';
  const up = nodes.filter(({ reachable }) => reachable).map(({ id }) => id);
  return `Nodes ${up.join(', ')} are up; the master is ${master.value?.node ?? 'not known'}`;
}
