/** A typed value isn't the JSON that it must be, or that it seems to be meant as. */
export class InvalidJson extends Error {}

/** Returns whether a typed value is JSON. Throws InvalidJson if it isn't, but must be or begins like an object or a list. */
export function isJson(text: string, isRequired = false): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch (error) {
    if (!isRequired && !/^\s*[[{]/.test(text)) return false;
    throw new InvalidJson(`nothing was written, because this is not valid JSON: ${(error as SyntaxError).message}`);
  }
}
