// Package stacks tests the recipes of docs/how-to/use-an-orm.md with the libraries that they are for.
package stacks
