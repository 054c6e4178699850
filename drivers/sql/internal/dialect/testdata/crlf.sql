CREATE TABLE {table} (
  id int
);
DROP TABLE {table};
