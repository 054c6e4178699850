// Command checkout holds stripe.go, which connects examples/checkout to Stripe. It's in this module so that idem's users
// don't download stripe-go. A command can't be imported, so shop.go is a copy, and a test compares it with the original.
package main

import "log"

func main() {
	log.Fatal("copy shop.go and stripe.go into your own program; see docs/how-to/build-a-checkout.md")
}
