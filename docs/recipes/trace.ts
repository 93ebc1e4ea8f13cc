// Carries an OpenTelemetry trace from the writer of an event to its consumer, in the event's metadata. With the argument ITEM it places
// an order, and without one it ships orders. Load your OpenTelemetry SDK first, for example with `--import ./instrumentation.ts`.
import { context, propagation, ROOT_CONTEXT, SpanKind, trace } from '@opentelemetry/api';
import { Paxmesh } from '@paxmesh/client';

type Order = { item: string };

const paxmesh = new Paxmesh();
const tracer = trace.getTracer('shop');

function place(order: Order): Promise<void> {
  return tracer.startActiveSpan('send orders', { kind: SpanKind.PRODUCER }, async (span) => {
    const metadata = { type: 'OrderPlaced' };
    propagation.inject(context.active(), metadata); // adds traceparent, and tracestate and baggage if there are any
    try {
      await paxmesh.stream<Order>('orders').append(order, { metadata });
    } finally {
      span.end();
    }
  });
}

function ship(): Promise<void> {
  return paxmesh.consume<Order>('shipping', { streamPrefix: 'orders' }, (events, transaction) => {
    for (const { value, deleted, metadata = {} } of events) {
      if (deleted) continue;
      // A batch has events of many traces, so each event gets its own span, whose parent is the writer's.
      const parent = propagation.extract(ROOT_CONTEXT, metadata);
      tracer.startActiveSpan('process orders', { kind: SpanKind.CONSUMER }, parent, (span) => {
        try {
          transaction.add(`shipped/${value.item}`, 1);
        } finally {
          span.end();
        }
      });
    }
  });
}

const [item] = process.argv.slice(2);
await (item === undefined ? ship() : place({ item }));
