-- Copies all tables to the replica and to the topics shop.public.*, and follows their changes.
CREATE REPLICATION shop WITH (
  'source.url' = 'postgresql://${source}/postgres',
  'source.username' = 'shop',
  'source.password' = 'example',
  'tables' = 'public.*',
  'topic.prefix' = 'shop',
  'target.url' = 'postgresql://${replica}/postgres',
  'target.username' = 'shop',
  'target.password' = 'example'
);
