// Three real nodes on this machine, which end with this process, and a shell in which `ottla` is their client.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

export const ottla = process.env.OTTLA ?? fileURLToPath(new URL('../../../target/debug/ottla', import.meta.url));
export const AUTHORIZER = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer';
const IDS = [1, 2, 3];

/** Repeats `test` until it returns something true, and returns that. Errors count as false. */
export async function until(what, test, limit = 60000) {
  const end = Date.now() + limit;
  let why = '';
  while (Date.now() < end) {
    try {
      const result = await test();
      if (result) return result;
    } catch (error) {
      why = `: ${error.message}`;
    }
    await sleep(100);
  }
  throw new Error(`waited ${limit / 1000} s in vain until ${what}${why}`);
}

export class Cluster {
  processes = new Map();

  /** The nodes use the 40 ports from `port` on. Their logs go to the directory `logs`, or are deleted with their data. */
  static async create(port, logs) {
    const data = await mkdtemp(join(tmpdir(), 'ottla-console-'));
    return Object.assign(new Cluster(), { port, data, logs: logs ?? data });
  }

  kafka = (id) => `127.0.0.1:${this.port + id}`;
  peers = (id) => `127.0.0.1:${this.port + 10 + id}`;
  site = (id) => `http://127.0.0.1:${this.port + 20 + id}`;
  registry = (id) => `http://127.0.0.1:${this.port + 30 + id}`;

  async start(settings = {}) {
    for (const id of IDS) {
      const all = {
        'node.id': id,
        'process.roles': 'broker,controller',
        'controller.quorum.voters': IDS.map((voter) => `${voter}@${this.peers(voter)}`).join(),
        listeners: `CLIENTS://${this.kafka(id)},NODES://${this.peers(id)}`,
        'listener.security.protocol.map': 'CLIENTS:PLAINTEXT,NODES:PLAINTEXT',
        'controller.listener.names': 'NODES',
        'ottla.http.listeners': this.site(id),
        'ottla.schema.registry.listeners': this.registry(id),
        'log.dirs': join(this.data, `node-${id}`),
        'group.initial.rebalance.delay.ms': 0,
        ...settings,
      };
      const lines = Object.entries(all).map(([key, value]) => `${key}=${value}\n`);
      await writeFile(join(this.data, `node-${id}.properties`), lines.join(''));
    }
    await Promise.all(IDS.map((id) => this.startNode(id)));
  }

  async startNode(id) {
    const log = openSync(join(this.logs, `node-${this.port + id}.log`), 'a');
    const words = ['server', '--config', join(this.data, `node-${id}.properties`), '--ends-with', String(process.pid)];
    this.processes.set(id, spawn(ottla, words, { stdio: ['ignore', log, log] }));
    closeSync(log);
    await until(`node ${id} is ready`, async () => (await fetch(`${this.site(id)}/health/ready`)).ok);
  }

  async kill(id) {
    const node = this.processes.get(id);
    this.processes.delete(id);
    if (node?.kill('SIGKILL')) await once(node, 'exit');
  }

  async stop() {
    await Promise.all(IDS.map((id) => this.kill(id)));
    await promisify(execFile)('rm', ['-rf', this.data]);
  }

  /** The JSON at an address of the console of node 1. */
  async get(path) {
    const response = await fetch(`${this.site(1)}/ui/api/${path}`);
    if (!response.ok) throw new Error(`${path}: status ${response.status}: ${await response.text()}`);
    return response.json();
  }

  /** Runs a command line in a shell, and resolves to what it prints. */
  run = async (line) => {
    const servers = [...this.processes.keys()].map(this.kafka).join();
    const env = { ...process.env, OTTLA: ottla, OTTLA_BOOTSTRAP_SERVER: servers, OTTLA_SCHEMA_REGISTRY: this.registry(1) };
    const how = { env, cwd: this.data, timeout: 60000, maxBuffer: 1 << 26 };
    try {
      return (await promisify(execFile)('/bin/sh', ['-ec', `ottla() { "$OTTLA" "$@"; }\n${line}`], how)).stdout;
    } catch (error) {
      const why = (error.stderr || error.message).trim().split('\n').slice(-3).join(' ');
      throw new Error(`the command "${line.replaceAll('\n', '; ').slice(0, 300)}" fails: ${why}`);
    }
  };
}
