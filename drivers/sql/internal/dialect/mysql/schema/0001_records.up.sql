CREATE TABLE IF NOT EXISTS {table}_version (version INTEGER NOT NULL PRIMARY KEY);

CREATE TABLE IF NOT EXISTS {table} (
    scope       VARBINARY(256) NOT NULL,
    id          VARBINARY(256) NOT NULL,
    format      SMALLINT       NOT NULL,
    state       TINYINT        NOT NULL COMMENT 'driver.State',
    guarantee   TINYINT        NOT NULL COMMENT 'driver.Guarantee',
    on_lapse    TINYINT        NOT NULL COMMENT 'driver.OnLapse',
    took_over   TINYINT        NOT NULL COMMENT '1: the previous owner had not released the key',
    attempt     INT            NOT NULL,
    token       BINARY(16)     NOT NULL COMMENT 'all zero: a person has resolved the key',
    fence       BIGINT         NOT NULL,
    generation  BIGINT         NOT NULL,
    claimed_at  BIGINT         NOT NULL COMMENT 'microseconds since 1970, as all times here',
    lease_end   BIGINT                  COMMENT 'while the record is claimed',
    ended_at    BIGINT                  COMMENT 'since when it has any other state',
    retention   BIGINT                  COMMENT 'microseconds after ended_at, or after the end of a lease that leaves the outcome unknown; NULL: for ever',
    tombstone   BIGINT                  COMMENT 'microseconds after the retention; NULL: for ever',
    purge_at    BIGINT                  COMMENT 'when the row may be deleted; NULL: never; below 0: when the function has to run again, negated',
    fingerprint VARBINARY(255),
    owner       VARBINARY(128)          COMMENT 'describes who has claimed the key last',
    outcome     LONGBLOB                COMMENT 'until there is one: the input of a function that can be resumed',
    PRIMARY KEY (scope, id),
    KEY {table}_purge (purge_at),
    KEY {table}_due (scope, purge_at)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

INSERT INTO {table}_version (version) VALUES (1);
