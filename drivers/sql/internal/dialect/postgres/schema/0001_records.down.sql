DROP TABLE {table};
DROP TABLE {table}_version;
