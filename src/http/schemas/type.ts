// TypeBox, with which a schema is also a TypeScript type, and the schemas that everything uses.
import { type Static, type TSchema, Type } from 'typebox';
import { NAME } from '../../core/ids.js';

export { Type };

export const Name = Type.String({
  pattern: NAME.source,
  description: '1 to 63 characters of a-z, 0-9 and -, not beginning with -',
});

/** Refers to a component of the OpenAPI document, which is a schema with an `$id`. */
export const ref = <S extends TSchema>(component: S) =>
  Type.Unsafe<Static<S>>({ $ref: `${(component as { readonly $id?: string }).$id}#` });

// An absent value is null, so its property is never missing.
export const NullableId = Type.Unsafe<number | null>({ type: ['integer', 'null'] });
export const NullableString = Type.Unsafe<string | null>({ type: ['string', 'null'] });
