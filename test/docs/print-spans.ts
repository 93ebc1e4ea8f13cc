// Sets up the OpenTelemetry SDK for a recipe, with `--import`. Prints each span as a line of JSON.
import { NodeTracerProvider, type ReadableSpan } from '@opentelemetry/sdk-trace-node';

function print(span: ReadableSpan): void {
  const { traceId, spanId } = span.spanContext();
  const parentId = span.parentSpanContext?.spanId;
  process.stdout.write(`${JSON.stringify({ name: span.name, traceId, spanId, parentId })}\n`);
}

const done = async (): Promise<void> => {};
new NodeTracerProvider({
  spanProcessors: [{ onStart() {}, onEnd: print, forceFlush: done, shutdown: done }],
}).register();
