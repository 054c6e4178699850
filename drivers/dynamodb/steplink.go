package idemdynamodb

import (
	"context"
	"maps"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// stepLink is an item that points from a key to one of its step records. It's in the key's
// partition, so a consistent query finds all of the key's steps.
type stepLink struct {
	parent     recordID
	generation int64
	step       recordID
	name       string
	revision   revision

	reviewAt record.Time // when Purge checks whether the step is still needed; 0 once the step has a TTL
}

func newStepLink(step driver.Key, of *driver.StepOf) stepLink {
	return stepLink{
		parent:     recordIDOf(of.Key),
		generation: of.Generation,
		step:       recordIDOf(step),
		name:       of.Name[:min(len(of.Name), driver.MaxKeyPart)],
	}
}

func (l *stepLink) primaryKey() primaryKey {
	return primaryKey{l.parent, stepLinkPrefixOf(l.generation) + string(l.step)}
}

// encode returns the link's item with a new revision. lifetime is either its entry in [stepQueue]
// or its TTL.
func (l *stepLink) encode(lifetime attributes) attributes {
	w := newAttributeWriter(l.primaryKey(), newRevision())
	w["step"] = stringValue(l.step)
	w.number(attrGeneration, l.generation)
	w.bytes("name", []byte(l.name))
	maps.Copy(w, lifetime)
	return w
}

// decodeStepLink returns false if the item is missing or unreadable.
func decodeStepLink(a attributes) (stepLink, bool) {
	r := attributeReader{attributes: a}
	link := stepLink{
		revision:   r.header(),
		parent:     recordID(r.string(attrPartitionKey)),
		generation: r.number(attrGeneration),
		step:       recordID(r.string("step")),
		name:       string(r.bytes("name")),
		reviewAt:   record.Time(r.number(attrDueAt)),
	}
	return link, r.err == nil && link.primaryKey() == primaryKeyIn(a)
}

// readStepLinks returns the parent's links whose sort keys start with prefix.
func (s *Store) readStepLinks(ctx context.Context, parent recordID, prefix string) ([]stepLink, error) {
	query := dynamodb.QueryInput{
		TableName:                 &s.table,
		ConsistentRead:            aws.Bool(true),
		KeyConditionExpression:    aws.String(attrPartitionKey + " = :parent AND begins_with(" + attrSortKey + ", :prefix)"),
		ExpressionAttributeValues: attributes{":parent": stringValue(parent), ":prefix": stringValue(prefix)},
	}

	var links []stepLink
	for pages := dynamodb.NewQueryPaginator(s.client, &query); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, s.requestError(ctx, err)
		}
		for _, a := range page.Items {
			if link, ok := decodeStepLink(a); ok {
				links = append(links, link)
			}
		}
	}
	return links, nil
}

// setLinkLifetime rewrites a link with a new lifetime, unless it changed since it was read. It
// reports whether it wrote the link.
func (s *Store) setLinkLifetime(ctx context.Context, link stepLink, lifetime attributes) (bool, error) {
	res, err := s.put(ctx, link.encode(lifetime), hasRevision(link.revision))
	return res.applied, err
}
