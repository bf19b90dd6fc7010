import { expect } from 'chai';
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { hangLimitMs } from '../../../support/run-settings.js';
import { tree } from './tree.js';

describe("controller-runtime's envtest", () => {
  it('starts, uses and stops an API server on the etcd of the archive', async () => {
    const env = {
      PATH: '/nonexistent',
      XDG_CACHE_HOME: resolve('build/envtest/cache'),
      KUBEBUILDER_ASSETS: resolve('build/apps/kubernetes/bin'),
      KUBEBUILDER_CONTROLPLANE_START_TIMEOUT: `${hangLimitMs}ms`,
      TEST_ASSET_ETCD: `${tree}/etcd`,
    };
    const { stdout } = await promisify(execFile)('build/envtest/suite', { env });
    expect(stdout).to.equal('synod true\nconflict true\nADDED\nMODIFIED\nDELETED\nstopped true\n');
  });
});
