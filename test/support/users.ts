import { AuthService } from '../../gen/etcdserverpb/rpc.js';
import type { Stub } from '../../src/api/table.js';
import { EtcdClient } from '../api/etcd/etcd-client.js';

export type CallMethod = <Request, Response>(
  stub: Stub<Request, Response>,
  request: Request,
) => Promise<Response>;

export const shopRange = { key: Buffer.from('shop/'), rangeEnd: Buffer.from('shop0') };
export const shopGrant = { name: 'shop', perm: { permType: 2, ...shopRange } };
export const passwordOf = (name: string): string => `secret-of-${name}`;
export const newUser = (name: string) => ({
  name,
  password: passwordOf(name),
  hashedPassword: '',
  options: undefined,
});

/** Adds the user `root`, and the user `shop` for the keys below `shop/`, and enables authentication. */
export async function enableAuth(call: CallMethod): Promise<void> {
  await call(AuthService.roleAdd, { name: 'shop' });
  await call(AuthService.roleGrantPermission, shopGrant);
  for (const name of ['root', 'shop']) {
    await call(AuthService.userAdd, newUser(name));
    await call(AuthService.userGrantRole, { user: name, role: name });
  }
  await call(AuthService.authEnable, {});
}

/** Makes each call on a connection of its own. */
export const callAt =
  (address: string, token?: string): CallMethod =>
  async (stub, request) => {
    const client = new EtcdClient(address, token === undefined ? {} : { token });
    try {
      return (await client.unary(stub as never)(request)) as never;
    } finally {
      client.close();
    }
  };

export const tokenOf = async (call: CallMethod, name: string): Promise<string> =>
  (await call(AuthService.authenticate, { name, password: passwordOf(name) })).token;

export const loggedIn = async (address: string, name: string): Promise<CallMethod> =>
  callAt(address, await tokenOf(callAt(address), name));
