package idempgx

import (
	"reflect"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// tracesBatches reports whether the tracer, which may be nil, is told of the statements in a batch. A multitracer.Tracer has the
// methods of pgx.BatchTracer even if the tracers that it contains do not.
func tracesBatches(tracer pgx.QueryTracer) bool {
	if _, ok := tracer.(pgx.BatchTracer); !ok {
		return tracer == nil
	}
	return !slices.ContainsFunc(innerTracers(tracer), func(inner pgx.QueryTracer) bool { return !tracesBatches(inner) })
}

// innerTracers returns the tracers of a multitracer.Tracer, or nil. A type assertion would miss a multitracer.Tracer that is
// embedded in a tracer of the program, so innerTracers finds the exported field by reflection.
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

// traceRelease tells the tracer of the pool that an acquired connection is no longer held. pgxpool does not do that in Hijack.
func (p nativePool) traceRelease(conn *pgx.Conn) {
	if tracer, ok := p.pool.Config().ConnConfig.Tracer.(pgxpool.ReleaseTracer); ok {
		tracer.TraceRelease(p.pool, pgxpool.TraceReleaseData{Conn: conn})
	}
}
