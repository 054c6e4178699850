//go:build snippets

package guide
