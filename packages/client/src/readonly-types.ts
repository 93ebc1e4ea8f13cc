// Queries see the state through read-only types. Their callers get a copy of the answer, so they see the declared types again.

/** Dates and bytes stay as they are, because no function would accept a read-only variant of them. */
type Leaf = string | number | boolean | bigint | symbol | null | undefined | Date | Uint8Array | CallableFunction;
/** Ends the search in a recursive type. */
type DepthMax = 8;

/** The state, or a part of it, as a query gets it. Use it for the parameters of functions that queries call. */
export type DeepReadonly<Value> = Value extends Leaf
  ? Value
  : Value extends ReadonlyMap<infer Key, infer Item>
    ? ReadonlyMap<Key, DeepReadonly<Item>>
    : Value extends ReadonlySet<infer Item>
      ? ReadonlySet<DeepReadonly<Item>>
      : IsList<Value> extends true
        ? readonly DeepReadonly<ItemOf<Value>>[]
        : keyof Value extends never
          ? Value
          : { readonly [Name in keyof Value]: DeepReadonly<Value[Name]> };

/** True for an array that isn't a tuple. A mapped type would expand a recursive one endlessly. */
type IsList<Value> = Value extends readonly (infer Item)[] ? (Item[] extends Value ? true : false) : false;
type ItemOf<List> = List extends readonly (infer Item)[] ? Item : never;

/** The types of all objects and arrays in `Value`, including itself. */
type PartsOf<Value, Above extends readonly 0[] = []> = unknown extends Value
  ? never
  : Above['length'] extends DepthMax
    ? never
    : Value extends Leaf
      ? never
      : Value extends ReadonlyMap<unknown, infer Item> | ReadonlySet<infer Item>
        ? PartsOf<Item, [...Above, 0]>
        : Value extends readonly (infer Item)[]
          ? Value | PartsOf<Item, [...Above, 0]>
          : Value | { [Name in keyof Value]-?: PartsOf<Value[Name], [...Above, 0]> }[keyof Value];

type IsSame<One, Other> = (<T>() => T extends One ? 1 : 2) extends <T>() => T extends Other ? 1 : 2 ? true : false;

/** The members of `Parts` that a query sees as `Value`. */
type SourcesOf<Value, Parts> = Parts extends unknown
  ? IsSame<DeepReadonly<Parts>, Value> extends true
    ? Parts
    : never
  : never;

/** If the state has both `string[]` and `readonly string[]`, a query can't tell them apart, and the former fits every use. */
type PreferMutable<Sources> = [Extract<Sources, unknown[]>] extends [never] ? Sources : Extract<Sources, unknown[]>;

type Restored<Value, Parts> = unknown extends Value
  ? Value
  : Value extends Leaf
    ? Value
    : [SourcesOf<Value, Parts>] extends [never]
      ? RestoredInside<Value, Parts>
      : PreferMutable<SourcesOf<Value, Parts>>;

type RestoredInside<Value, Parts> =
  IsList<Value> extends false
    ? { [Name in keyof Value]: Restored<Value[Name], Parts> }
    : Value extends unknown[]
      ? Restored<ItemOf<Value>, Parts>[]
      : readonly Restored<ItemOf<Value>, Parts>[];

/** Replaces each read-only part of `State` in `Answer` by the type that the state declares for it. */
export type WithDeclaredTypes<Answer, State> = Answer extends unknown
  ? IsSame<Restored<Answer, PartsOf<State>>, Answer> extends true
    ? Answer
    : Restored<Answer, PartsOf<State>>
  : never;
