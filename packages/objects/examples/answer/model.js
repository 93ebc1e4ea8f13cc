// Asks a model with OpenAI's interface if OPENAI_BASE_URL and OPENAI_API_KEY are set. Otherwise, the answer is made up.
import { setTimeout as pause } from 'node:timers/promises';

const { OPENAI_BASE_URL: url, OPENAI_API_KEY: key, OPENAI_MODEL: model = 'gpt-4o-mini' } = process.env;

/** Yields the answer word by word, beginning after `text`, which is already written. */
export function restOf(question, text, signal) {
  return url && key ? ask(question, text, signal) : makeUp(question, text, signal);
}

async function* ask(question, text, signal) {
  const messages = [{ role: 'user', content: question }];
  if (text !== '') {
    messages.push({ role: 'assistant', content: text });
    messages.push({ role: 'user', content: 'Continue exactly where you stopped, and repeat nothing.' });
  }
  const response = await fetch(`${url}/chat/completions`, {
    method: 'POST',
    headers: { authorization: `Bearer ${key}`, 'content-type': 'application/json' },
    body: JSON.stringify({ model, messages, stream: true }),
    signal,
  });
  if (!response.ok) throw new Error(`${url} answers ${response.status}: ${await response.text()}`);
  let rest = '';
  for await (const part of response.body.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + part).split('\n');
    rest = lines.pop();
    for (const line of lines) {
      if (line.startsWith('data: [DONE]')) return;
      const word = line.startsWith('data: {') && JSON.parse(line.slice(6)).choices[0]?.delta.content;
      if (word) yield word;
    }
  }
  throw new Error(`${url} stopped in the middle of the answer`); // so the job is tried again, and continues
}

const STORY = `That's a question for the lighthouse keeper. She has kept the harbor's log for forty years, and has never \
lost a word.

One night, in the middle of a sentence, her lamp went out. In the second tower, her sister had the same log on the table, \
with the same half sentence in it. She lit her own lamp, dipped her pen, and continued with the next word.

In the morning, the captains noticed only that the ink had changed. “How did you know where to continue?” they asked. “It \
was written down,” she said. “Until it's written down in two towers, it hasn't happened.”

They've taken turns ever since. When one lamp goes out, another is lit, and the story continues. Try it: put out the lamp of \
whoever is writing this.`;

async function* makeUp(question, text, signal) {
  const answer = `“${question}” ${STORY}`;
  for (const word of answer.slice(text.length).match(/\S+\s*/g) ?? []) {
    await pause(70, undefined, { signal });
    yield word;
  }
}
