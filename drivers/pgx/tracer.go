package idempgx

import (
	"reflect"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// tracesBatches reports whether batching is safe for tracer, meaning that it's nil or sees batched
// statements. A multitracer.Tracer implements pgx.BatchTracer even if the tracers inside it don't,
// so those are checked too.
func tracesBatches(tracer pgx.QueryTracer) bool {
	if _, ok := tracer.(pgx.BatchTracer); !ok {
		return tracer == nil
	}
	return !slices.ContainsFunc(innerTracers(tracer), func(inner pgx.QueryTracer) bool { return !tracesBatches(inner) })
}

// innerTracers returns the tracers inside a multitracer.Tracer, or nil. It uses reflection because
// a type assertion would miss one that's embedded in the application's own tracer.
func innerTracers(tracer pgx.QueryTracer) []pgx.QueryTracer {
	multi := reflect.Indirect(reflect.ValueOf(tracer))
	if multi.Kind() != reflect.Struct {
		return nil
	}
	field, ok := multi.Type().FieldByName("QueryTracers")
	if !ok {
		return nil
	}
	value, err := multi.FieldByIndexErr(field.Index)
	if err != nil {
		return nil
	}
	tracers, _ := reflect.TypeAssert[[]pgx.QueryTracer](value)
	return tracers
}

// traceRelease tells the pool's tracer that a connection is no longer held, which pgxpool's Hijack
// doesn't do.
func (p nativePool) traceRelease(conn *pgx.Conn) {
	if tracer, ok := p.pool.Config().ConnConfig.Tracer.(pgxpool.ReleaseTracer); ok {
		tracer.TraceRelease(p.pool, pgxpool.TraceReleaseData{Conn: conn})
	}
}
