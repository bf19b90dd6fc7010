import { readFileSync } from 'node:fs';
import { parseAllDocuments } from 'yaml';

type Texts = Readonly<Record<string, string>>;

interface Named {
  readonly metadata: { readonly name: string };
}

export type Probe = { exec: { command: string[] } } | { tcpSocket: { port: string } };

export interface PodContainer {
  readonly image: string;
  readonly command: string[];
  readonly env: { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[];
  readonly envFrom: { configMapRef: { name: string; optional?: boolean } }[];
  readonly ports: { name: string; containerPort: number }[];
  readonly volumeMounts: { name: string; mountPath: string }[];
  readonly startupProbe: Probe;
  readonly readinessProbe: Probe;
  readonly livenessProbe: Probe;
}

/** The fields that the tests read, by the kind of the object. */
export interface Kinds {
  ConfigMap: Named & { data: Texts };
  Secret: Named & { data: Texts };
  Service: Named & { spec: { selector: Texts; clusterIP?: string; publishNotReadyAddresses?: boolean } };
  PodDisruptionBudget: Named & { spec: { selector: { matchLabels: Texts } } };
  StatefulSet: Named & {
    spec: {
      serviceName: string;
      replicas: number;
      ordinals?: { start: number };
      podManagementPolicy?: string;
      volumeClaimTemplates: Named[];
      template: {
        metadata: { labels: Texts };
        spec: {
          containers: [PodContainer];
          volumes: ({ name: string } & (
            | { configMap: { name: string } }
            | { secret: { secretName: string } }
          ))[];
        };
      };
    };
  };
}

export type Resource = { [Kind in keyof Kinds]: { readonly kind: Kind } & Kinds[Kind] }[keyof Kinds];

export const resourcesIn = (file: string): Resource[] =>
  parseAllDocuments(readFileSync(file, 'utf8')).map((document) => document.toJS() as Resource);
