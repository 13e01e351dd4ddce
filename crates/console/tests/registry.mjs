// An invented schema registry: as much of Confluent's API as the pages use.

const field = (name, type) => ({ name, type });
const payment = (version) => ({
  type: 'record',
  name: 'PaymentAuthorized',
  namespace: 'shop.payments',
  fields: [
    field('payment_id', 'string'),
    field('customer', 'string'),
    field('amount', 'double'),
    field('currency', 'string'),
    field('method', { type: 'enum', name: 'Method', symbols: ['CARD', 'TRANSFER', ...(version > 6 ? ['WALLET'] : [])] }),
    ...(version > 6 ? [{ ...field('wallet', ['null', 'string']), default: null }] : []),
    field('merchant', {
      type: 'record',
      name: 'Merchant',
      fields: [field('id', 'string'), ...(version > 4 ? [{ ...field('city', 'string'), default: '' }] : [])],
    }),
    ...(version > 5 ? [{ ...field('risk', ['null', 'double']), default: null }] : []),
  ],
});

export function registry() {
  const subjects = new Map([
    [
      'payments.authorized-value',
      {
        type: 'AVRO',
        level: 'BACKWARD',
        versions: [4, 5, 6, 7].map((v) => ({ version: v, id: 311 + v, schema: JSON.stringify(payment(v)) })),
      },
    ],
    [
      'orders.created-value',
      {
        type: 'JSON',
        level: null,
        versions: [
          {
            version: 1,
            id: 12,
            schema: '{"type":"object","properties":{"id":{"type":"string"},"total":{"type":"number"}},"required":["id"]}',
          },
        ],
      },
    ],
    [
      'devices.state-value',
      {
        type: 'PROTOBUF',
        level: 'FULL',
        versions: [1, 2].map((v) => ({
          version: v,
          id: 40 + v,
          schema: `syntax = "proto3";\npackage devices;\n\nmessage State {\n  string id = 1;\n  int64 seen = 2;\n${v > 1 ? '  double battery = 3;\n' : ''}}\n`,
        })),
      },
    ],
  ]);
  const refuse = (status, error_code, message) => ({ status, body: { error_code, message } });
  function answer(method, [what, name, part, version], query) {
    if (what === 'schemas')
      return {
        body: [...subjects]
          .map(([subject, s]) => ({ subject, schemaType: s.type, ...s.versions.at(-1) }))
          .filter((s) => s.subject.startsWith(query.get('subjectPrefix') ?? '')),
      };
    if (what === 'subjects' && name === undefined) return { body: [...subjects.keys()] };
    const s = subjects.get(name);
    if (what === 'config')
      return name === undefined
        ? { body: { compatibilityLevel: 'BACKWARD' } }
        : s
          ? { body: { compatibilityLevel: s.level ?? 'BACKWARD' } }
          : refuse(404, 40401, `Subject '${name}' not found.`);
    if (!s) return refuse(404, 40401, `Subject '${name}' not found.`);
    if (version === undefined) return { body: s.versions.map((v) => v.version) };
    const found = version === 'latest' ? s.versions.at(-1) : s.versions.find((v) => String(v.version) === version);
    return found
      ? { body: { subject: name, schemaType: s.type, ...found } }
      : refuse(404, 40402, `Version ${version} not found.`);
  }
  return { answer, size: subjects.size };
}
