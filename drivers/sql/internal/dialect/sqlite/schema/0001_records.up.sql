CREATE TABLE IF NOT EXISTS {table}_version (version INTEGER NOT NULL PRIMARY KEY);

CREATE TABLE {table} (
    scope       BLOB    NOT NULL,
    id          BLOB    NOT NULL,
    format      INTEGER NOT NULL,
    state       INTEGER NOT NULL, -- driver.State
    guarantee   INTEGER NOT NULL, -- driver.Guarantee
    on_lapse    INTEGER NOT NULL, -- driver.OnLapse
    token       BLOB    NOT NULL, -- all zero: a person has resolved the key
    fence       INTEGER NOT NULL,
    generation  INTEGER NOT NULL,
    attempt     INTEGER NOT NULL,
    took_over   INTEGER NOT NULL, -- 1: the previous owner had not released the key
    fingerprint BLOB,
    owner       BLOB,             -- describes who has claimed the key last
    claimed_at  INTEGER NOT NULL, -- microseconds since 1970, as all times here
    lease_end   INTEGER,          -- while the record is claimed
    ended_at    INTEGER,          -- when the record was completed or released; NULL while it is claimed
    retention   INTEGER,          -- microseconds after ended_at, or after the end of a lease that leaves the outcome unknown; NULL: for ever
    tombstone   INTEGER,          -- microseconds after the retention; NULL: for ever
    purge_at    INTEGER,          -- when the row may be deleted; NULL: never; below 0: when the function has to run again, negated
    outcome     BLOB,             -- the outcome; before that, the input of a function that can be resumed
    PRIMARY KEY (scope, id)
) STRICT;

CREATE INDEX {table}_purge ON {table} (purge_at) WHERE purge_at IS NOT NULL;

CREATE INDEX {table}_due ON {table} (CAST(scope AS BLOB), purge_at) WHERE purge_at < 0;

INSERT INTO {table}_version (version) VALUES (1);
