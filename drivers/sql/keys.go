package idemsql

import (
	"context"
	"strconv"
	"strings"

	"github.com/idem-go/idem/driver"
)

// forKeys compiles a template that has no parameters, and adds a condition that selects the keys.
func (s *Store) forKeys(template string, keys []driver.Key) (text string, values []any) {
	bind := func(value string) string {
		values = append(values, []byte(value))
		if s.dialect.numbered == "" {
			return "?"
		}
		return s.dialect.numbered + strconv.Itoa(len(values))
	}

	conditions := make([]string, len(keys))
	for i, k := range keys {
		conditions[i] = "scope = " + bind(k.Scope) + " AND id = " + bind(k.ID)
	}
	return s.dialect.compile(template, &s.config).sql + " WHERE " + strings.Join(conditions, " OR "), values
}

// textExecutor returns an executor for a statement that is not prepared.
func (s session) textExecutor(ctx context.Context) (executor, error) {
	if s.tx != nil {
		return executor{text: s.tx}, nil
	}
	if s.catchUp != nil {
		return s.caughtUp(ctx, s.poolFor(ctx))
	}
	if c, err := s.secondConn(ctx); c != nil || err != nil {
		return executor{text: c, conn: c}, err
	}
	return executor{text: s.poolFor(ctx).db}, nil
}

// readKeys returns the records of one or more keys, with only their numbers.
func (s session) readKeys(ctx context.Context, keys []driver.Key) (map[driver.Key]*record, error) {
	e, err := s.textExecutor(ctx)
	if err != nil {
		return nil, err
	}
	defer e.close()

	text, values := s.forKeys(`SELECT scope, id, {numbers} FROM {table}`, keys)
	rows, err := e.text.QueryContext(ctx, text, values...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	records := make(map[driver.Key]*record)
	for rows.Next() {
		var k driver.Key
		r := new(record)
		if err := rows.Scan(&k.Scope, &k.ID, numbers{r}); err != nil {
			return nil, err
		}
		records[k] = r
	}
	return records, rows.Err()
}

// changeKeys applies an UPDATE or a DELETE to the rows of the keys.
func (s session) changeKeys(ctx context.Context, template string, keys []driver.Key) error {
	if len(keys) == 0 {
		return nil
	}
	e, err := s.textExecutor(ctx)
	if err != nil {
		return err
	}
	defer e.close()

	text, values := s.forKeys(template, keys)
	_, err = e.text.ExecContext(ctx, text, values...)
	return err
}
