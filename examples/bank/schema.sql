CREATE TABLE IF NOT EXISTS accounts (
  owner text PRIMARY KEY,
  cents bigint NOT NULL
);

CREATE TABLE IF NOT EXISTS transfers (
  id bigserial PRIMARY KEY,
  sender text NOT NULL REFERENCES accounts,
  recipient text NOT NULL REFERENCES accounts,
  cents bigint NOT NULL
);

INSERT INTO accounts VALUES ('ada', 100000), ('bob', 0), ('provider', 0) ON CONFLICT DO NOTHING;
