package idemdynamodb

import (
	"context"
	"iter"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
)

// scanAll returns the items of [Store.scanPages].
func (s *Store) scanAll(ctx context.Context, in dynamodb.ScanInput) iter.Seq2[attributes, error] {
	return func(yield func(attributes, error) bool) {
		for page, err := range s.scanPages(ctx, in) {
			if err != nil {
				yield(nil, err)
				return
			}
			for _, a := range page.Items {
				if !yield(a, nil) {
					return
				}
			}
		}
	}
}

// scanPages reads the whole table consistently, in parallel segments. It holds one page of each in memory.
func (s *Store) scanPages(ctx context.Context, in dynamodb.ScanInput) iter.Seq2[*dynamodb.ScanOutput, error] {
	in.TableName = &s.table
	in.ConsistentRead = aws.Bool(true)
	in.TotalSegments = aws.Int32(maxParallelRequests)

	return func(yield func(*dynamodb.ScanOutput, error) bool) {
		var segments []*dynamodb.ScanPaginator
		for n := range int32(maxParallelRequests) {
			segment := in
			segment.Segment = &n
			segments = append(segments, dynamodb.NewScanPaginator(s.client, &segment))
		}

		for len(segments) > 0 {
			pages, err := mapParallel(segments, func(segment *dynamodb.ScanPaginator) (*dynamodb.ScanOutput, error) { return s.nextPage(ctx, segment) })
			if err != nil {
				yield(nil, err)
				return
			}
			for _, page := range pages {
				if !yield(page, nil) {
					return
				}
			}
			segments = slices.DeleteFunc(segments, func(segment *dynamodb.ScanPaginator) bool { return !segment.HasMorePages() })
		}
	}
}

// nextPage outlasts throttling, because a scan reads as fast as the table allows.
func (s *Store) nextPage(ctx context.Context, segment *dynamodb.ScanPaginator) (*dynamodb.ScanOutput, error) {
	for attempt := 1; ; attempt++ {
		page, err := segment.NextPage(ctx)
		if err == nil {
			return page, nil
		}
		if !isThrottling(err) || !waitForCapacity(ctx, attempt) {
			return nil, s.requestError(ctx, err)
		}
	}
}
