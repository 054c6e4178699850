package main

import (
	"slices"

	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/identity"
)

const hexHelp = `A binary key or scope is printed in hexadecimal, such as hex:8e03. To select its record, pass that form and add --hex.
In JSON, such a record also has the field "hex", with the operation, scopes, and key to pass.`

// needsHex reports whether any part of name has to be printed in hexadecimal, such as a binary key.
func needsHex(name admin.Name) bool {
	return identity.NeedsHex(name.Operation) || slices.ContainsFunc(name.Scopes, identity.NeedsHex) || identity.NeedsHex(name.Key)
}

// hexName returns name with its binary parts in hexadecimal, ready to print.
func hexName(name admin.Name) admin.Name { return convertName(name, identity.EncodeHex) }

// convertName applies convert to name's operation, scopes, and key.
func convertName(name admin.Name, convert func(string) string) admin.Name {
	converted := admin.Name{Operation: convert(name.Operation), Key: convert(name.Key)}
	for _, scope := range name.Scopes {
		converted.Scopes = append(converted.Scopes, convert(scope))
	}
	return converted
}
