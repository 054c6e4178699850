// Package schema defines the entities of the generated client in package ent.
package schema

import (
	"entgo.io/ent"
	"entgo.io/ent/schema/field"
)

// Wallet is a tenant's balance.
type Wallet struct{ ent.Schema }

// Fields implements [ent.Interface].
func (Wallet) Fields() []ent.Field {
	return []ent.Field{field.String("tenant"), field.Int64("cents")}
}
