package idemsql

import (
	"context"
	"strconv"
	"strings"

	"github.com/idem-go/idem/driver"
)

// allRows ends a query whose missing rows would mean something. It overrides MySQL's sql_select_limit.
const allRows = ` LIMIT 2147483647`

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
		return s.inTransaction(s.tx), nil
	}
	return s.outside(ctx, false)
}

// readKeys returns the records of one or more keys, with only their numbers.
func (s session) readKeys(ctx context.Context, keys []driver.Key) (map[driver.Key]*record, error) {
	e, err := s.textExecutor(ctx)
	if err != nil {
		return nil, err
	}
	defer e.close(ctx)

	text, values := s.forKeys(`SELECT scope, id, {numbers} FROM {table}`, keys)
	records := make(map[driver.Key]*record)
	err = e.Query(ctx, text+allRows, values, func(scan func(...any) error) error {
		var scope, id []byte // pgx cannot scan a bytea into a string
		r := new(record)
		if err := scan(&scope, &id, numbers{r}); err != nil {
			return err
		}
		records[driver.Key{Scope: string(scope), ID: string(id)}] = r
		return nil
	})
	return records, err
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
	defer e.close(ctx)

	text, values := s.forKeys(template, keys)
	_, err = e.Exec(ctx, text, values...)
	return err
}
