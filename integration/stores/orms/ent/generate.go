//go:build ignore

// This program generates the client. The client has no migrations, so that only the generator needs
// their dependencies. After changing the schema, run this in the same folder, and then run
// `make tidy`:
//
//	GOWORK=off go run -mod=mod generate.go
package main

import (
	"log"
	"slices"

	"entgo.io/ent/entc"
	"entgo.io/ent/entc/gen"
)

func main() {
	storage, err := gen.NewStorage("sql")
	if err != nil {
		log.Fatal(err)
	}
	storage.SchemaMode &^= gen.Migrate

	// Nothing imports the packages that these templates generate.
	gen.GraphTemplates = slices.DeleteFunc(gen.GraphTemplates, func(t gen.GraphTemplate) bool {
		return slices.Contains([]string{"enttest", "hook", "runtime/pkg"}, t.Name)
	})

	config := &gen.Config{Storage: storage, Features: []gen.Feature{gen.FeatureLock, gen.FeatureExecQuery}}
	if err := entc.Generate("./schema", config); err != nil {
		log.Fatal(err)
	}
}
