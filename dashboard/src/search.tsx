import type { Signal } from '@preact/signals';

interface SearchProps {
  readonly text: Signal<string>;
  readonly placeholder?: string;
  readonly label?: string;
}

export function Search({ text, placeholder = 'Begins with', label = 'Name prefix' }: SearchProps) {
  return (
    <input
      type="search"
      placeholder={placeholder}
      aria-label={label}
      title="Press /"
      value={text.value}
      onInput={(event) => (text.value = event.currentTarget.value)}
    />
  );
}
