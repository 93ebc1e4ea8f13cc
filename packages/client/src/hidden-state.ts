// Finds instances of classes whose data isn't all in their own properties, which are all that JSON writes. JavaScript can't list private
// fields, so this looks for them in the source of the class.

/** A private member, or what TypeScript, Babel and esbuild compile one to. */
const PRIVATE = /[\s.;{}]#[\p{ID_Start}$_]|\.set\(this\s*,|(?:__privateAdd|_classPrivateField\w*)\(this\b/u;

interface Class {
  readonly hidesState: boolean;
  readonly hasMethods: boolean;
}

const PLAIN: Class = { hidesState: false, hasMethods: false };
const classes = new WeakMap<object, Class>();

export function hasHiddenState(value: object): boolean {
  const { hidesState, hasMethods } = classOf(Object.getPrototypeOf(value));
  // Methods without any property must have their data elsewhere, such as in a WeakMap.
  return hidesState || (hasMethods && Object.keys(value).length === 0);
}

function classOf(prototype: object | null): Class {
  // Compare the shape of the chain instead of Object.prototype, because test runners create objects in another realm.
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return PLAIN;
  const known = classes.get(prototype);
  if (known !== undefined) return known;
  const parent = classOf(Object.getPrototypeOf(prototype));
  const { constructor: own, ...others } = Object.getOwnPropertyDescriptors(prototype) as PropertyDescriptorMap;
  const members = Object.values(others);
  const create: unknown = (own as PropertyDescriptor | undefined)?.value;
  const hasPrivate = typeof create === 'function' && PRIVATE.test(Function.prototype.toString.call(create));
  const found: Class = {
    hidesState: parent.hidesState || hasPrivate || members.some(isInheritedData),
    hasMethods: parent.hasMethods || members.length > 0,
  };
  classes.set(prototype, found);
  return found;
}

function isInheritedData({ get, enumerable, value }: PropertyDescriptor): boolean {
  return get !== undefined || (enumerable === true && typeof value !== 'function');
}
