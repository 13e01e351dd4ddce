// Logins and rights on three real nodes with the same keys: `node logins.mjs [DIRECTORY FOR LOGS]`.

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AUTHORIZER, Cluster, until } from './cluster.mjs';

const PLAIN = 'org.apache.kafka.common.security.plain.PlainLoginModule required';
const cluster = await Cluster.create(15100, process.argv[2]);
const asAdmin = (lines) => cluster.run(`export OTTLA_COMMAND_CONFIG=admin.properties\n${lines}`);
const send = (id, path, cookie = '', body) =>
  fetch(`${cluster.site(id)}/ui/api/${path}`, {
    method: body ? 'POST' : 'GET',
    headers: { Cookie: cookie, 'Ottla-Console': '1' },
    body: body && JSON.stringify(body),
  });
const get = async (...request) => (await send(...request)).json();
const status = async (...request) => (await send(...request)).status;
const login = (id, user, password) =>
  until(`${user} can log in`, async () => (await send(id, 'login', '', { user, password })).headers.get('set-cookie')?.split(';')[0]);

async function start() {
  await cluster.run('ottla secure key secrets.key');
  const client = `security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=${PLAIN} username="admin" password="secret";\n`;
  await writeFile(join(cluster.data, 'admin.properties'), client);
  await cluster.start({
    'listener.security.protocol.map': 'CLIENTS:SASL_PLAINTEXT,NODES:PLAINTEXT',
    'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-512',
    'listener.name.clients.plain.sasl.jaas.config': `${PLAIN} user_admin="secret";`,
    'ottla.secrets.key.file': join(cluster.data, 'secrets.key'),
    'authorizer.class.name': AUTHORIZER,
    'super.users': 'User:admin;User:ANONYMOUS',
    'offsets.topic.num.partitions': 3,
  });
  await asAdmin(`
    ottla topic create open secret -p 1 -r 1
    ottla acl add --user alice --operation describe --topic open
    ottla acl add --user alice --operation describe --group both
    echo first-password | ottla user set alice
    for topic in open secret; do
      seq 3 | ottla produce $topic
      ottla consume $topic -G both -n 1
    done
    ottla consume open -G hidden -n 1
    seq 3 | ottla produce secret`);
}

/** The node has the figures of the whole cluster, and each user gets a part of them. */
async function checkRights(admin, alice) {
  const groups = async (cookie) => (await get(2, 'groups', cookie)).rows.map((g) => `${g.name} ${g.topics} ${g.lag}`).join('; ');
  await until('the administrator sees everything', async () => (await groups(admin)) === 'both open,secret 7; hidden open 2');
  assert.equal(await groups(alice), 'both open 2');
  const topics = (await get(2, 'topics', alice)).rows.map((t) => [t.name, t.groups, t.bytes]);
  assert.deepEqual(topics, [['open', 1, null]]);
  assert.ok((await get(2, 'topics/open', admin)).bytes > 0);
  assert.deepEqual((await get(2, 'brokers', alice)).rows.map((b) => b.disk ?? b.in), [null, null, null]);
  for (const path of ['groups/hidden', 'topics/secret', 'topics/open/records', 'access/users'])
    assert.equal(await status(2, path, alice), 403, path);
}

try {
  await start();
  assert.equal(await status(1, 'me'), 401);
  const [admin, alice] = [await login(1, 'admin', 'secret'), await login(1, 'alice', 'first-password')];
  for (const id of [2, 3]) await until(`node ${id} accepts the login`, async () => (await get(id, 'me', alice)).user === 'User:alice');
  await checkRights(admin, alice);
  await asAdmin('echo second-password | ottla user set alice');
  for (const id of [1, 2, 3]) await until(`node ${id} refuses the old login`, async () => (await status(id, 'me', alice)) === 401);
  await cluster.kill(1);
  assert.equal(await status(3, 'me', admin), 200, 'a login outlasts the node that has made it');
  await until('the logout is stored', async () => (await status(3, 'logout', admin, {})) === 200);
  assert.equal(await status(3, 'me', admin), 401);
  await until('the other node refuses the cookie', async () => (await status(2, 'me', admin)) === 401);
  console.log(`ok     a login counts on all nodes, with the rights of its user (${(performance.now() / 1000).toFixed(1)} s)`);
} finally {
  await cluster.stop();
}
