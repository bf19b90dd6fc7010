import type { Socket } from 'node:net';
import type { OnPeerSocket } from '../../server/peer-channel.js';
import type { ParentProcess } from '../terminal.js';
import { parseDevMessage } from './ipc.js';

/**
 * Closes the connections to the peers that `synod dev` names, and fails new ones. `dev` cuts a link by a message to both ends. No
 * network request can reach this switch.
 */
export function linkSwitch(parent: Pick<ParentProcess, 'onMessage'>): OnPeerSocket {
  let cutPeers: readonly number[] = [];
  const open = new Map<Socket, number>();
  parent.onMessage((value) => {
    cutPeers = parseDevMessage(value)?.peers ?? cutPeers;
    for (const [socket, peer] of open) if (cutPeers.includes(peer)) socket.destroy();
  });
  return (peer, socket) => {
    if (cutPeers.includes(peer)) {
      socket.destroy();
      throw new Error('synod dev has cut the link');
    }
    open.set(socket, peer);
    socket.once('close', () => open.delete(socket));
  };
}
