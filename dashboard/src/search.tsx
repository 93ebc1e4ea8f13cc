import type { Field } from './address.js';

interface SearchProps {
  readonly text: Field;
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
