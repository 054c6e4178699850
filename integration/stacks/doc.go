// Package stacks tests the recipes of docs/stacks.md with the libraries that they are for.
package stacks
