// Lines on standard output that other programs parse; documented in docs/reference/output.md.

/** A replica listens. */
export const replicaLine = (id: number, pid: number, address: string): string =>
  `replica ${id} pid ${pid} ${address}\n`;

/** A primary/backup server without an id listens. */
export const serverLine = (pid: number, address: string): string => `server pid ${pid} ${address}\n`;

/** The view service listens. */
export const viewServiceLine = (pid: number, address: string): string => `viewd pid ${pid} ${address}\n`;

/** The cluster of `dev` serves requests. */
export const readyLine = (addresses: readonly string[]): string => `ready: ${addresses.join(',')}\n`;
