/** `crypto.randomUUID` is unavailable on plain HTTP. */
export const randomId = () => crypto.getRandomValues(new Uint32Array(4)).join('-');
