// Lets the compiler find the parts of a type that JSON would change.

type Scalar = string | number | boolean | null;
type Json = Scalar | readonly Json[] | { readonly [name: string]: Json | undefined };
type Opaque = Date | Uint8Array | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | PromiseLike<unknown>;
/** Ends the search in a recursive type. */
type DepthMax = 8;

/** The paths in `Value` that aren't JSON, such as `result.at`, or never. `unknown`, `any` and `Allowed` count as JSON. */
export type NotJson<
  Value,
  Path extends string,
  Allowed = never,
  Above extends readonly 0[] = [],
> = unknown extends Value
  ? never
  : Above['length'] extends DepthMax
    ? never
    : Value extends Json | Allowed
      ? never
      : Value extends Opaque | bigint | symbol | undefined | ((...args: never) => unknown)
        ? Path
        : Value extends readonly (infer Item)[]
          ? NotJson<Item, `${Path}[]`, Allowed, [...Above, 0]>
          : InProperties<Value, Path, Allowed, [...Above, 0]>;

/** An undefined property counts as absent. */
type InProperties<Value, Path extends string, Allowed, Above extends readonly 0[]> = {
  [Name in keyof Value & (string | number)]-?: NotJson<
    Exclude<Value[Name], undefined>,
    `${Path}.${Name}`,
    Allowed,
    Above
  >;
}[keyof Value & (string | number)];

/** What a caller gets when a function returns `Value`. */
// biome-ignore lint/suspicious/noConfusingVoidType: that's the type of a function without `return`.
export type Returned<Value> = unknown extends Value ? Value : Value extends undefined | void ? null : Value;
