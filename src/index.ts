/** `synod`: the whole public API. A program that only calls a cluster starts faster with `synod/client`. */

export * from './client/index.js';
export * from './server/index.js';
